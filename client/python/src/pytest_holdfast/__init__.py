# SPDX-License-Identifier: Apache-2.0
"""Holdfast's pytest fixtures.

pytest loads this module in every run. It lives outside the `holdfast` package and imports that only inside a fixture,
so runs that use no fixture do not load the client, protobuf or `ssl`.
"""

from __future__ import annotations  # pytest may evaluate them, and the library is imported only on use

from collections.abc import Iterator
from typing import TYPE_CHECKING

import pytest

if TYPE_CHECKING:
    import holdfast.testing


@pytest.fixture
def holdfast_server() -> Iterator[holdfast.testing.Server]:
    """A daemon with an empty store. During the test, the HOLDFAST_* variables point clients at it."""
    from holdfast.testing import Server

    with Server() as server, pytest.MonkeyPatch.context() as patch:
        for name, value in server.env.items():
            patch.setenv(name, value)
        yield server


@pytest.fixture
def holdfast_client(holdfast_server: holdfast.testing.Server) -> holdfast.Client:
    """A blocking client of `holdfast_server`."""
    return holdfast_server.client()


@pytest.fixture
def holdfast_aio_client(holdfast_server: holdfast.testing.Server) -> holdfast.aio.Client:
    """An asyncio client of `holdfast_server`. It works on any event loop, and so with any asyncio plugin."""
    return holdfast_server.aio_client()
