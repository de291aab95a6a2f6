# SPDX-License-Identifier: Apache-2.0
"""A client of --http that validates every response against the OpenAPI document."""

import contextlib
import http.client
import json
import os
import pathlib
import socket
import ssl
from typing import Any
from urllib.parse import urlencode, urlsplit

import jsonschema

from framework.daemon import Daemon
from framework.waiting import TIMEOUT, boot_now, until

HTTP = "--http=127.0.0.1:0"
DOCUMENT = pathlib.Path(__file__).resolve().parents[2] / "server/http/openapi.json"
Json = dict[str, Any]
# Responses may gain fields, but the daemon must send none that the document lacks.
_STRICT = json.loads(DOCUMENT.read_text(), object_hook=lambda one: {**one, "additionalProperties": False} if "properties" in one else one)


def process(pid: int) -> Json:
    return {"pid": pid, "pid_namespace": os.stat("/proc/self/ns/pid").st_ino,
            "boot_id": pathlib.Path("/proc/sys/kernel/random/boot_id").read_text().strip()}


def is_asleep(daemon: Daemon) -> bool:
    """A thread that spins is runnable at every moment, however little CPU it gets."""
    return not any(") R " in stat.read_text() for stat in pathlib.Path(f"/proc/{daemon.program.pid}/task").glob("*/stat"))


class Call:
    """A request that has been sent. `body` is the response, or the first line of a hold's."""

    def __init__(self, connection: socket.socket, path: str, request: bytes) -> None:
        self.socket, self._path = connection, path.partition("?")[0]
        self.response = http.client.HTTPResponse(connection)
        self.body: Json = {}
        self._schema: Json = {}
        self.valid_until = self.sent = boot_now()
        connection.sendall(request)

    def wait(self) -> Call:
        self.response.begin()
        (operation,) = _STRICT["paths"].get(self._path, _STRICT["paths"]["/v1/lock"]).values()
        described = operation["responses"].get(str(self.response.status), operation["responses"]["default"])
        if "$ref" in described:
            described = _STRICT["components"]["responses"][described["$ref"].rpartition("/")[2]]
        assert all(name in self.response.headers for name in described.get("headers", ()))
        self._schema = described["content"][self.response.headers["Content-Type"]]["schema"]
        self.body = self._parse(self.response.readline() if self.response.length is None else self.response.read())
        assert self.body.get("status", 200) == self.response.status
        return self

    @property
    def outcome(self) -> tuple[int, str | None]:
        return self.response.status, self.body.get("reason")

    def line(self) -> Json:
        return self._parse(self.response.readline())

    def event(self) -> Json:
        """The next line that is not `valid`."""
        found: Json = until(lambda: (line := self.line())["event"] != "valid" and line, 20, "an event")
        return found

    def close(self) -> None:
        self.response.close()
        self.socket.close()

    def _parse(self, text: bytes) -> Json:
        value: Json = json.loads(text)
        jsonschema.Draft202012Validator({**self._schema, "components": _STRICT["components"]}).validate(value)
        if "valid_for_ms" in value:
            self.valid_until = self.sent + (value["elapsed_ms"] + value["valid_for_ms"]) / 1000
        return value


class Api:
    """Makes a connection for each request. `stack` closes them."""

    def __init__(self, stack: contextlib.ExitStack, daemon: Daemon, tls: ssl.SSLContext | None = None) -> None:
        self.daemon, self._stack, self._tls = daemon, stack, tls

    @classmethod
    def start(cls, stack: contextlib.ExitStack, store: str, *options: str, **settings: Any) -> Api:
        return cls(stack, stack.enter_context(Daemon(store, "--no-grace", HTTP, *options, **settings)))

    @property
    def url(self) -> str:
        return str(self.daemon.program.out.wait_for(lambda line: line.startswith("http: "))).removeprefix("http: ")

    def connect(self, handshake: bool = True) -> socket.socket:
        url = urlsplit(self.url)
        connection = socket.socket(socket.AF_INET if url.port else socket.AF_UNIX)
        connection.settimeout(20)  # before a default lease would free a key
        connection.connect((url.hostname, url.port) if url.port else url.path)
        if self._tls:
            connection = self._tls.wrap_socket(connection, server_hostname="localhost", do_handshake_on_connect=handshake, suppress_ragged_eofs=False)
        return self._stack.enter_context(connection)

    def send(self, name: str, body: bytes | None, headers: Json | None = None, over: socket.socket | None = None) -> Call:
        """A GET if there is no body. A header whose value is None is left out."""
        fields = {"Host": "localhost", "Content-Type": "application/json", "Content-Length": len(body or b""), **(headers or {})}
        head = "".join(f"{field}: {value}\r\n" for field, value in fields.items() if value is not None)
        request = f"{'GET' if body is None else 'POST'} /v1/{name} HTTP/1.1\r\n{head}\r\n".encode() + (body or b"")
        return self._stack.enter_context(contextlib.closing(Call(over or self.connect(), f"/v1/{name}", request)))

    def begin(self, name: str, headers: Json | None = None, over: socket.socket | None = None, **fields: Any) -> Call:
        return self.send(name, json.dumps(fields).encode(), headers, over)

    def post(self, name: str, headers: Json | None = None, over: socket.socket | None = None, **fields: Any) -> Call:
        return self.begin(name, headers, over, **fields).wait()

    def release(self, grant: Call, headers: Json | None = None) -> tuple[int, str | None]:
        return self.post("release", headers, handle=grant.body["handle"]).outcome

    def lock(self, key: str, **query: str) -> Json:
        with contextlib.closing(self.send(f"lock?{urlencode({'key': key, **query})}", None)) as call:
            return call.wait().body

    def wait_queue(self, key: str, length: int) -> None:
        until(lambda: self.lock(key)["queue_length"] == length, TIMEOUT, f"{length} requests wait")

    def wait_free(self, key: str) -> None:
        """Fails long before a default lease would end."""
        until(lambda: self.lock(key)["free"], 10, f"{key} is free")
