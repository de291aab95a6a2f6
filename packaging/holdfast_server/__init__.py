# SPDX-License-Identifier: Apache-2.0
"""The Holdfast daemon and command line, as a development dependency."""

import os
import signal
import sys
from pathlib import Path
from typing import Literal, NoReturn

__all__ = ["binary_path"]

_Program = Literal["holdfastd", "holdfast"]


def binary_path(program: _Program = "holdfastd") -> Path:
    """Returns the path of the native executable."""
    if program not in ("holdfastd", "holdfast"):
        raise ValueError(f"no such program: {program!r}; expected 'holdfastd' or 'holdfast'")
    return Path(__file__).resolve().parent / "bin" / program


def _exec(program: _Program) -> NoReturn:
    # Python ignores these signals, and a command under `holdfast run` would inherit that.
    for number in (signal.SIGPIPE, signal.SIGXFSZ):
        signal.signal(number, signal.SIG_DFL)
    os.execv(binary_path(program), sys.argv)


def _holdfastd() -> NoReturn:
    _exec("holdfastd")


def _holdfast() -> NoReturn:
    _exec("holdfast")
