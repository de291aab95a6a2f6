# SPDX-License-Identifier: Apache-2.0
"""A client in a process of its own that gives a daemon as much to do as it can, until it is killed.

Usage: python3 -m framework.busy ADDRESS IN_FLIGHT

Takes and gives back keys of its own in one session. Says after each thousand pairs on standard output how many it made.
"""

import sys

from framework.raw_session import RawSession
from framework.waiting import TIMEOUT


def main():
    address, in_flight = sys.argv[1], int(sys.argv[2])
    pairs = 0
    with RawSession(address) as session:
        while True:
            with session.batched():
                asked = [session.begin_acquire(f"busy-{n}") for n in range(in_flight)]
            grants = [future.result(TIMEOUT).grant for future in asked]
            with session.batched():
                given = [session.begin_release(session.holds.pop(grant.hold_id)) for grant in grants]
            for future in given:
                future.result(TIMEOUT)
            pairs += in_flight
            if pairs // 1000 > (pairs - in_flight) // 1000:
                print(pairs, flush=True)


if __name__ == "__main__":
    main()
