# SPDX-License-Identifier: Apache-2.0
"""A holdfastd: started on a reserved port or on given addresses, ready when it serves."""

import os

from framework import ROOT, health
from framework.ports import free_ports
from framework.process import Program
from framework.waiting import START_TIMEOUT, until

BIN = os.environ.get("HOLDFAST_BIN", str(ROOT / "build/bin"))


class Daemon:
    """`store` is a URL. With `ready`, it is started when its health says that it grants, which must be `within` seconds."""

    def __init__(self, store, *options, listen=None, env=None, ready=True, programs=BIN, wrapper=(), within=START_TIMEOUT):
        self._within = within
        self._wrapper = wrapper
        self.store = store
        self._programs = programs
        self._options = options
        if listen is None:  # with port 0, another test's daemon could take the address while this one is down
            listen = f"127.0.0.1:{free_ports(1)[0]}"
        self._listen = listen if isinstance(listen, (list, tuple)) else [listen]
        self._env = env
        self.program = None
        self.start(ready)

    def start(self, ready=True):
        listen = [f"--listen={address}" for address in self._listen]
        self.program = Program([*self._wrapper, f"{self._programs}/holdfastd", *listen, f"--store={self.store}", *self._options], env=self._env)
        self.addresses = []
        for _ in self._listen:
            line = self.program.out.wait_for(
                lambda l: l.startswith("serving: ") and l[9:] not in self.addresses)
            self.addresses.append(line[len("serving: "):])
        self.address = self.addresses[0]
        # From now on the same address: clients come back to it.
        self._listen = list(self.addresses)
        if ready:
            self.wait_serving(self._within)

    def wait_serving(self, within=START_TIMEOUT):
        until(lambda: self.health() == "SERVING", within, f"{self.address} grants locks")

    def health(self, service="holdfast.v1.LockService"):
        return health.check(self.address, service)

    @property
    def admin(self):
        """The URL of its HTTP endpoint, if it was given --admin."""
        return self.program.out.wait_for("admin: ").removeprefix("admin: ")

    @property
    def log(self):
        return self.program.err

    def kill(self):
        self.program.kill()

    def restart(self, ready=True):
        self.kill()
        self.start(ready)

    def close(self):
        self.program.kill()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()
