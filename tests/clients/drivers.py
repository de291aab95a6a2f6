# SPDX-License-Identifier: Apache-2.0
"""The runner's side of the driver protocol in README.md."""

import concurrent.futures
import contextlib
import itertools
import json
import os
import pathlib
import subprocess
import threading

from framework.waiting import TIMEOUT

HERE = pathlib.Path(__file__).resolve().parent
LANGUAGES = os.environ["LANGS"].split()
# Set by tests/platforms/windows: the script that starts a driver under Wine.
WINDOWS = os.environ.get("HOLDFAST_WINDOWS_DRIVER")
# The runner's own stubs would shadow the Python library.
TASK_ENV = {name: value for name, value in os.environ.items() if name != "PYTHONPATH"}


class Driver:
    def __init__(self, language, log=None, env=(), wrapper=()):
        """`log` is a path for its stderr. `wrapper` is a command that executes its arguments."""
        self.language, self.log = language, log
        command = [WINDOWS, "--driver", language] if WINDOWS else [HERE / language / "task", "driver"]
        with log.open("w") if log else contextlib.nullcontext() as stderr:
            self.process = subprocess.Popen([*wrapper, *command], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                            stderr=stderr, text=True, env={**TASK_ENV, "GORACE": "halt_on_error=1", **dict(env)})
        self.ids = itertools.count(1)
        self._pending = {}
        self._writing = threading.Lock()
        threading.Thread(target=self._read, daemon=True).start()

    def _read(self):
        for line in self.process.stdout:
            response = json.loads(line)
            self._pending.pop(response["id"]).set_result(response)
        for future in self._pending.values():
            future.set_exception(AssertionError("the driver exited"))

    def start(self, **request):
        request["id"] = next(self.ids)
        future = self._pending[request["id"]] = concurrent.futures.Future()
        with self._writing:
            print(json.dumps(request), file=self.process.stdin, flush=True)
        return future

    def connect(self, *addresses, **options):
        client = Client(self)
        client.call("connect", addresses=addresses, **{"connect_timeout_ms": 30_000, **options})
        return client

    def close(self):
        self.process.kill()
        self.process.wait()


class Client:
    """A lock is named after its first key unless `lock` is given."""

    def __init__(self, driver):
        self._driver = driver
        self._name = f"client{next(driver.ids)}"

    def start(self, op, *keys, lock=None, **fields):
        if op == "acquire":
            fields = {"keys": keys, "wait_ms": 0, **fields}
        if op == "acquire_sessionless":
            fields = {"wait_ms": 0, **fields}
        if op in ("nest", "siblings", "campaign", "observe", "crowd", "enter", "inside", "dispatch", "lead", "inspect",
                  "acquire_sessionless"):
            fields["key"] = keys[0]
        if op in ("acquire", "campaign", "release", "check", "await_loss", "heartbeat", "enter", "inside", "fork", "exit", "lead", "term",
                  "finish", "resign", "cancel", "acquire_sessionless", "restore", "renew"):
            fields["lock"] = f"{self._name}/{lock or keys[0]}"
        return self._driver.start(op=op, client=self._name, **fields)

    def call(self, op, *keys, **fields):
        response = self.start(op, *keys, **fields).result(TIMEOUT)
        assert "error" not in response, response
        return response

    def error(self, op, *keys, **fields):
        return self.start(op, *keys, **fields).result(TIMEOUT).get("error")
