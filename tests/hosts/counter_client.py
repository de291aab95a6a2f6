# SPDX-License-Identifier: Apache-2.0
"""The work that the Python hosts do under the lock."""

import os
import urllib.request

_open = urllib.request.build_opener(urllib.request.ProxyHandler({})).open


def increment(token):
    url = os.environ["COUNTER_URL"]
    with _open(url, timeout=90) as response:
        value = int(response.read())
    _open(f"{url}?value={value + 1}&token={token}", data=b"", timeout=90).close()
