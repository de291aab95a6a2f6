# SPDX-License-Identifier: Apache-2.0
import tempfile

import pytest

from support.redis_server import RedisServer


@pytest.fixture
def folder():
    # Shorter than tmp_path, because the path of a Unix socket is limited.
    with tempfile.TemporaryDirectory(prefix="holdfast-") as path:
        yield path


@pytest.fixture
def redis_server(folder):
    with RedisServer(folder) as server:
        yield server
