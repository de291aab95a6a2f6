# SPDX-License-Identifier: Apache-2.0
"""The work that the Python hosts do under the lock."""

import os
import urllib.request

_open = urllib.request.build_opener(urllib.request.ProxyHandler({})).open


def read():
    with _open(os.environ["COUNTER_URL"], timeout=90) as response:
        return int(response.read())


def write(value, token):
    _open(f"{os.environ['COUNTER_URL']}?value={value}&token={token}", data=b"", timeout=90).close()


def increment(token):
    write(read() + 1, token)
