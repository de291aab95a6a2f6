# SPDX-License-Identifier: Apache-2.0
"""A daemon's time of day, which a test moves."""

import pathlib
import struct

from framework.preload import preload


class WallClock:
    """The daemon's time of day, which jumps."""

    def __init__(self, folder):
        self._file = pathlib.Path(folder, "shift")
        self.jump(0)
        self.env = {**preload(folder, "clock_shim"), "HOLDFAST_TEST_SHIFT": str(self._file)}

    def jump(self, by):
        with open(self._file, "r+b" if self._file.exists() else "wb") as file:
            file.write(struct.pack("=q", by))
