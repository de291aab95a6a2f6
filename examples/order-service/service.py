# SPDX-License-Identifier: Apache-2.0
"""POST /orders/<id> submits an order, once. GET /numbers says what happened so far."""

import contextlib
import json
import os
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import holdfast

from ledger import Ledger, StaleToken


def open_ledger(url: str | None) -> Ledger:
    if not url:
        return Ledger()
    from postgres_ledger import PostgresLedger  # only this variant needs psycopg2
    return PostgresLedger(url)


class Orders:
    def __init__(self, locks):
        self._locks = locks
        self.ledger = open_ledger(os.environ.get("DATABASE_URL"))

    def submit(self, order):
        """(status, what to say)."""
        scope = self._locks.lock(f"orders/{order}", wait=2) if self._locks else contextlib.nullcontext()
        try:
            with scope as lock:
                new = self.ledger.submit_once(order, lock.token if lock else None)
        except holdfast.LockBusyError:
            return 409, "this order is being worked on; try again"
        except (StaleToken, holdfast.LockLostError):
            return 503, "the lock was lost; try again"
        except holdfast.HoldfastError as error:
            return 503, f"no lock to be had: {error}"
        return (201, "submitted") if new else (200, "submitted before")


def handler_for(orders):
    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def do_POST(self):
            folder, _, order = self.path.lstrip("/").partition("/")
            if folder != "orders" or not order or "/" in order:
                return self._answer(404, {"error": "POST /orders/<id>"})
            status, said = orders.submit(order)
            self._answer(status, {"order": order, "status": said})

        def do_GET(self):
            if self.path != "/numbers":
                return self._answer(404, {"error": "GET /numbers"})
            self._answer(200, orders.ledger.numbers())

        def _answer(self, status, message):
            body = json.dumps(message).encode()
            self.send_response(status)
            self.send_header("Content-Type", "application/json")
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_):
            pass

    return Handler


class Server(ThreadingHTTPServer):
    request_queue_size = 128
    daemon_threads = True


def main():
    on = os.environ.get("LOCK", "on") != "off"
    locks = holdfast.Client(connect_timeout=2) if on else None
    server = Server(("127.0.0.1", int(os.environ.get("PORT", "8080"))), handler_for(Orders(locks)))
    print(f"http://127.0.0.1:{server.server_port}", flush=True)
    server.serve_forever()


if __name__ == "__main__":
    main()
