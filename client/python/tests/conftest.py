# SPDX-License-Identifier: Apache-2.0
"""The tests use the daemon in HOLDFAST_ADDRESS, each with its own keys."""

import uuid

import pytest

import holdfast


@pytest.fixture
def client():
    with holdfast.Client(connect_timeout=30) as client:
        yield client


@pytest.fixture
def key():
    return uuid.uuid4().hex
