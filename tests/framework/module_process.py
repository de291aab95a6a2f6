# SPDX-License-Identifier: Apache-2.0
"""A module of `framework`, run as a program of its own."""

import os
import pathlib
import subprocess
import sys

from framework.process import Program

_FOLDER = str(pathlib.Path(__file__).resolve().parents[1])


class ModuleProcess(Program):
    def __init__(self, module, *words, wrapper=()):
        path = os.pathsep.join([_FOLDER, os.environ.get("PYTHONPATH", "")])
        super().__init__([*wrapper, sys.executable, "-m", f"framework.{module}", *words], env={"PYTHONPATH": path},
                         stdin=subprocess.PIPE)
