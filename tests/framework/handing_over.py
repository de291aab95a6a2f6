# SPDX-License-Identifier: Apache-2.0
"""`python3 -m framework.handing_over ADDRESS... -- COMMAND...`: listens, and has the command serve, as systemd does."""

import fcntl
import os
import socket
import sys

FIRST = 3  # the number of the first one, by systemd's rules
OUT_OF_THE_WAY = 100


def listen(address):
    if address.startswith("/"):
        made = socket.socket(socket.AF_UNIX)
        made.bind(address)
    else:
        host, port = address.rsplit(":", 1)
        made = socket.create_server((host, int(port)))
    made.listen()
    return fcntl.fcntl(made, fcntl.F_DUPFD, OUT_OF_THE_WAY)


def main():
    mark = sys.argv.index("--")
    for number, file in enumerate([listen(address) for address in sys.argv[1:mark]], FIRST):
        os.dup2(file, number)
        os.close(file)
    os.environ.update(LISTEN_PID=str(os.getpid()), LISTEN_FDS=str(mark - 1))
    os.execv(sys.argv[mark + 1], sys.argv[mark + 1:])


if __name__ == "__main__":
    main()
