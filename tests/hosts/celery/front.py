# SPDX-License-Identifier: Apache-2.0
"""front.py POOL: runs a Celery worker, turns requests into its tasks, and passes SIGTERM on to it."""

import contextlib
import http.server
import os
import signal
import subprocess
import sys
import threading
import time

import accounts
import tasks


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.run(tasks.ready)

    def do_POST(self):
        if self.path == "/increment":
            self.run(tasks.increment_counter)
        else:
            _, name, account = self.path.split("/")
            self.run(getattr(accounts, name), int(account))

    def run(self, task, *arguments):
        result = task.delay(*arguments)
        while not result.ready():
            time.sleep(0.01)
        with contextlib.suppress(ConnectionError):
            self.send_response(200 if result.successful() else 500)
            self.end_headers()

    def log_message(self, *_):
        pass


class Server(http.server.ThreadingHTTPServer):
    request_queue_size = 64


worker = subprocess.Popen(["setpriv", "--pdeathsig=KILL", sys.executable, "-m", "celery", "--app=tasks", "--quiet", "worker",
                           f"--pool={sys.argv[1]}", "--concurrency=3", "--without-mingle", "--without-gossip"])
tasks.app.set_default()  # for shared tasks, in the threads of requests
signal.signal(signal.SIGTERM, lambda *_: worker.terminate())
threading.Thread(target=Server(("127.0.0.1", int(os.environ["PORT"])), Handler).serve_forever, daemon=True).start()
sys.exit(worker.wait())
