# SPDX-License-Identifier: Apache-2.0
"""lint_scripts.py shell|python: runs shellcheck, or ruff and (outside tests) mypy. See .lint-exempt."""

import re
import subprocess
import sys
from pathlib import Path


def checked_files() -> list[Path]:
    exempt = {Path(word) for word in re.sub("#.*", "", Path(".lint-exempt").read_text()).split()}
    moved = {path.name for path in exempt if not path.exists()}
    listed = subprocess.check_output(["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"], text=True)
    return [path for path in map(Path, listed.split("\0"))
            if path.is_file() and path not in exempt and path.name not in moved
            and not path.is_relative_to("client/python")]  # its own task applies stricter rules


def written_in(path: Path, suffix: str, interpreter: bytes) -> bool:
    with path.open("rb") as file:
        return path.suffix == suffix or bool(re.match(rb"#!.*\b%s\b" % interpreter, file.readline(200)))


def main(language: str) -> int:
    files = checked_files()
    python = [path for path in files if written_in(path, ".py", b"python3?")]
    typed = [path for path in python if "tests" not in path.parts and not path.stem.endswith("_test")]
    shell = [path for path in files if written_in(path, ".sh", b"(ba)?sh")]
    commands: dict[str, list[list[str | Path]]] = {
        "shell": [["shellcheck", "--external-sources", "--format=gcc", *shell]],
        "python": [
            [sys.executable, "-m", "ruff", "check", "--quiet", "--no-cache", "--output-format=concise", *python],
            [sys.executable, "-m", "mypy", *typed],
        ],
    }
    return max(subprocess.call(command) != 0 for command in commands[language])


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]))
