# SPDX-License-Identifier: Apache-2.0
"""The counter, the instances and the callers of README.md."""

import collections
import contextlib
import http.client
import http.server
import os
import pathlib
import signal
import socket
import subprocess
import threading
import urllib.parse

from framework.process import Program
from framework.waiting import until

HERE = pathlib.Path(__file__).resolve().parent
TIMEOUT = 60


def variants():
    return [f"{host}/{variant}" for host in os.environ["HOSTS"].split()
            for variant in subprocess.check_output([HERE / host / "task", "variants"], text=True).split()]


class Counter:
    """Accepts every write, so two holders at once lose an update."""

    def __init__(self):
        self.value = 0
        self.tokens = []  # of each write
        self.writes = collections.Counter()  # by instance
        self._changed = threading.Condition()
        self._gate = None  # for the next read
        counter = self

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                self.respond(counter._read())

            def do_POST(self):
                url = urllib.parse.urlsplit(self.path)
                fields = dict(urllib.parse.parse_qsl(url.query))
                counter._write(url.path[1:], int(fields["value"]), int(fields["token"]))
                self.respond("")

            def respond(self, value):
                with contextlib.suppress(ConnectionError):
                    self.send_response(200)
                    self.send_header("Content-Type", "text/plain")
                    self.send_header("Content-Length", str(len(str(value))))
                    self.end_headers()
                    self.wfile.write(str(value).encode())

            def log_message(self, *_):
                pass

        self._server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self._server.server_port}"
        threading.Thread(target=self._server.serve_forever, daemon=True).start()

    @property
    def lost_updates(self):
        with self._changed:
            return len(self.tokens) - self.value

    @contextlib.contextmanager
    def stalling(self, instance, *sent):
        """Yields a request that holds the lock and has read the counter. It can write once the block has ended."""
        gate = self._gate = threading.Event()
        try:
            request = instance.send(*sent)
            with self._changed:
                assert self._changed.wait_for(lambda: self._gate is None, TIMEOUT), "the request reads the counter"
                before = len(self.tokens)
            yield request
            with self._changed:
                self._changed.wait_for(lambda: len(self.tokens) > before, 2)  # time for a second holder to appear
        finally:
            gate.set()

    def await_writes(self, *instances, count=20):
        before = self.writes.copy()
        with self._changed:
            assert self._changed.wait_for(
                lambda: all(self.writes[one.name] >= before[one.name] + count for one in instances), TIMEOUT
            ), f"every instance makes progress: {before} became {self.writes}"

    def close(self):
        self._server.shutdown()
        self._server.server_close()

    def _read(self):
        with self._changed:
            value, gate, self._gate = self.value, self._gate, None
            self._changed.notify_all()
        if gate:
            gate.wait()
        return value

    def _write(self, instance, value, token):
        with self._changed:
            self.value = value
            self.tokens.append(token)
            self.writes[instance] += 1
            self._changed.notify_all()


class Instance:
    """One server, in a process group with its workers."""

    def __init__(self, variant, name, counter, env):
        """`variant` is the host's folder, a slash and the name of a configuration. A shop has no counter."""
        self.name = name
        with socket.create_server(("127.0.0.1", 0)) as probe:
            self._port = probe.getsockname()[1]
        host, configuration = variant.rsplit("/", 1)
        env = {**env, "PORT": str(self._port), "COUNTER_URL": f"{counter.url}/{name}" if counter else "", "PYTHONPATH": ""}
        self.program = Program(["setsid", HERE / host / "task", "serve", configuration], env=env)

    def await_ready(self, path="/ready"):
        def ready():
            assert self.program.process.poll() is None, "the server has exited"
            return self.call("GET", path) == 200

        until(ready, 2 * TIMEOUT, f"instance {self.name} is ready")

    def send(self, method="POST", path="/increment", headers=None):
        connection = http.client.HTTPConnection("127.0.0.1", self._port, timeout=TIMEOUT)
        connection.request(method, path, headers=headers or {})
        return connection

    def call(self, *request):
        """The response's status, or None if the server is gone. A server that hangs raises."""
        try:
            return status(self.send(*request))
        except ConnectionError:
            return None

    def close(self):
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.program.pid, signal.SIGKILL)
        self.program.kill()
        print(f"instance {self.name}:", *self.program.out.all()[-40:], *self.program.err.all()[-40:], sep="\n")


def status(connection):
    with contextlib.closing(connection):
        response = connection.getresponse()
        response.read()
        return response.status


class Callers:
    """Three for each instance. Each sends one request after another, and all stop if an instance is gone."""

    def __init__(self, *instances):
        self.outcomes = []  # statuses, and the errors of requests that hung
        self._stop = threading.Event()
        self._threads = [threading.Thread(target=self._call, args=(one,), daemon=True) for one in instances * 3]
        for thread in self._threads:
            thread.start()

    def _call(self, instance):
        try:
            while not self._stop.is_set() and None not in self.outcomes:
                self.outcomes.append(instance.call())
        except (OSError, http.client.HTTPException) as error:
            self.outcomes.append(error)

    def finish(self):
        """Returns the distinct outcomes."""
        self._stop.set()
        for thread in self._threads:
            thread.join()
        return set(self.outcomes)
