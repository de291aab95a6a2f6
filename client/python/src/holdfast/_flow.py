# SPDX-License-Identifier: Apache-2.0
"""HTTP/2's data frames and flow control. h2 does the rest, but would take half of a lock's CPU time for these."""

import struct

WINDOW = 4 << 20  # that the client grants, to the connection and to each stream
HEADER = struct.Struct(">BHBBI")  # the length in two parts, type, flags and stream
DATA, WINDOW_UPDATE = 0, 8
RESERVED_BIT = 1 << 31


def frame(kind: int, stream: int, payload: bytes | bytearray) -> bytes:
    return HEADER.pack(len(payload) >> 16, len(payload) & 0xFFFF, kind, 0, stream) + payload


class Flow:
    """Both directions of one stream, or as number 0 of the connection."""

    def __init__(self, number: int) -> None:
        self._number = number
        self.credit = 0  # what may be sent beyond the peer's initial window, which its settings can change
        self._unacknowledged = 0

    def received(self, size: int) -> bytes:
        """Returns the window update to send, if one is due."""
        self._unacknowledged += size
        if self._unacknowledged < WINDOW // 4:
            return b""
        increment, self._unacknowledged = self._unacknowledged, 0
        return frame(WINDOW_UPDATE, self._number, increment.to_bytes(4))
