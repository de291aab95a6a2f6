# SPDX-License-Identifier: Apache-2.0
"""holder.py, run: what it says as dictionaries."""

import json

from framework.module_process import ModuleProcess
from framework.waiting import TIMEOUT


class HolderProcess(ModuleProcess):
    def __init__(self, address, key, wrapper=(), **options):
        super().__init__("holder", address, key, *(f"{name}={value}" for name, value in options.items()), wrapper=wrapper)

    def said(self):
        return [json.loads(line) for line in self.out.all()]

    def wait_said(self, what, within=TIMEOUT, after=0, **fields):
        """The first thing it says from number `after` on that is `what`."""

        def wanted(line):
            said = json.loads(line)
            return said["what"] == what and all(said.get(k) == v for k, v in fields.items())

        return json.loads(self.out.wait_for(wanted, within, after))

    def tell(self, command):
        self.process.stdin.write(command + "\n")
        self.process.stdin.flush()
