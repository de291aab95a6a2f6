# SPDX-License-Identifier: Apache-2.0
"""A busy daemon of 0.1.0 refuses about one new command id in some thousands as COMMAND_FORGOTTEN."""

import pytest

from daemon_calls import state


@pytest.mark.parametrize("op", ["acquire", "acquire_sessionless"])
def test_a_first_attempt_is_repeated_under_a_new_id(connect, daemon, relay, op):
    client = connect(relay.address)
    relay.forget += ["acquire", "release"] * 2
    client.call(op, "k")
    client.call("release", "k")
    assert state(daemon, "k").free and not relay.forget
