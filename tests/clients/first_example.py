# SPDX-License-Identifier: Apache-2.0
"""first_example.py COMMAND...: does to the first example of a library's README what that README tells its reader to do.

The example works for a minute under the lock `report`. It must report a busy lock, and stop after a force-release.
"""

import os
import re
import subprocess
import sys

HOLDFAST = os.path.join(os.environ["HOLDFAST_BIN"], "holdfast")
TIMEOUT = 300


def check_busy(command: list[str]) -> None:
    output = subprocess.check_output([HOLDFAST, "run", "report", "--wait=1m", "--", *command], text=True, timeout=TIMEOUT)
    assert re.fullmatch(r"busy: .*\n", output), output


def check_lost(command: list[str]) -> None:
    with subprocess.Popen(["timeout", str(TIMEOUT), *command], stdout=subprocess.PIPE, text=True) as example:
        assert example.stdout
        first = example.stdout.readline()
        assert re.fullmatch(r"writing page 0 with fencing token [1-9]\d*\n", first), first
        subprocess.run([HOLDFAST, "force-release", "report"], check=True, stdout=subprocess.DEVNULL, timeout=TIMEOUT)
        rest = example.stdout.read()
    assert example.returncode == 0, rest
    assert re.search(r"^lost: .*forced.*\n\Z", rest, re.IGNORECASE | re.MULTILINE), rest
    assert "page 59" not in rest, "the work ran to its end"


if __name__ == "__main__":
    check_busy(sys.argv[1:])
    check_lost(sys.argv[1:])
