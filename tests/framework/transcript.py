# SPDX-License-Identifier: Apache-2.0
"""Types the `console` blocks of a manual page into real terminals, and compares the screens with the page.

A block belongs to the terminal that the page last named in bold, as in **terminal 1** or **host A**. A line that begins
with `$ ` is typed, and `^C` is Ctrl-C. Any other line is output, in which `…` stands for any text.
"""

import re

from framework.terminal import Terminal

PART = re.compile(r"\*\*(terminal \d|host [A-Z])\*\*|^```console\n(.*?)^```", re.MULTILINE | re.DOTALL)
# The shell's messages about its jobs, and what `holdfast run` says on a machine so busy that a release takes half a second.
INCIDENTAL = re.compile(r"\[\d+\][-+ ].*|holdfast: the command has ended; waiting up to \S+ for a daemon to release the lock")
# What differs from run to run. Exit codes and counts are not among it.
VARYING = [
    (r"token \d+", "token TOKEN"),
    (r"\b[0-9a-f]{16}\b", "OWNER"),
    (r"\(\S+@\S+ pid \d+", "(USER@HOST pid PID"),
    (r"\b(for|in|another|trip) (\d+m)?[\d.]+(us|ms|s)\b", r"\1 TIME"),
]


def steps(text):
    """Each line of the console blocks, with its terminal's name."""
    name = None
    for named, block in PART.findall(text):
        name = named or name
        yield from ((name, line) for line in block.splitlines())


def _normal(text):
    for pattern, placeholder in VARYING:
        text = re.sub(pattern, placeholder, text)
    return text


def shows(screen, lines):
    """Whether the screen has exactly these lines. It may also have incidental lines, and a final prompt."""
    seen = "".join(f"{line}\n" for line in screen.rstrip().splitlines() if not INCIDENTAL.fullmatch(line))
    patterns = [r"(.*\n)*" if line == "…" else re.escape(_normal(line)).replace("…", ".*") + r"\n" for line in lines]
    return bool(re.fullmatch("".join(patterns) + r"(\$\n)?", _normal(seen)))


class Shell(Terminal):
    """An interactive bash, and the lines that the page has shown for it so far."""

    def __init__(self, folder, env):
        bash = ["env", "--default-signal", "bash", "--norc", "-i"]
        super().__init__(bash, columns=400, rows=100, cwd=folder, env={"PS1": "$ ", "HISTFILE": "", "PROMPT_COMMAND": "", **env})
        self._lines = []

    def follow(self, line):
        if line.startswith("$ "):
            self.wait_for_prompt()
            self.type(line[2:] + "\n")
        elif line == "^C":
            self.type("\x03")
        self._lines.append(line)
        self.wait_until(lambda screen: shows(screen, [*self._lines, "…"]))

    def wait_for_prompt(self):
        """Returns the screen, once the last command has ended with no more output than the page shows."""
        return self.wait_until(lambda screen: f"\n{screen}".rstrip().endswith("\n$") and shows(screen, self._lines))
