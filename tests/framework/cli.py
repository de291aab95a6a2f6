# SPDX-License-Identifier: Apache-2.0
"""The command line, run to its end or left running."""

import os
import subprocess

from framework.daemon import BIN
from framework.process import Program
from framework.waiting import TIMEOUT

HOLDFAST = f"{BIN}/holdfast"


def holdfast(address, *arguments, env=None, stdin=None, within=TIMEOUT):
    """Runs it to its end."""
    return subprocess.run([HOLDFAST, f"--address={address}", *arguments], input=stdin, capture_output=True, text=True,
                          timeout=within, env={**os.environ, "CI": "", **(env or {})})


def start_holdfast(address, *arguments, env=None, before=()):
    """Leaves it running. It may outlive a killed test: what it starts has to end by itself, too."""
    return Program([*before, HOLDFAST, f"--address={address}", *arguments], env={"CI": "", **(env or {})})
