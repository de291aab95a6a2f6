# SPDX-License-Identifier: Apache-2.0
"""Sessions move between today's daemon and the previous release's. `make test-upgrade` supplies both."""

import os
import signal

import pytest

from daemon_calls import await_free, state
from framework.daemon import Daemon

pytestmark = pytest.mark.skipif("HOLDFAST_PREVIOUS_BIN" not in os.environ, reason="needs the previous release")


def test_a_default_session_survives_a_rollback_and_the_next_upgrade(connect, stack, folder):
    def start(variable):
        return stack.enter_context(Daemon(f"memory:{folder}/state", listen=f"unix://{folder}/daemon", programs=os.environ[variable]))

    daemon = start("HOLDFAST_TODAYS_BIN")
    client = connect(daemon.address)
    tokens = client.call("acquire", "k")["tokens"]
    for release in ("HOLDFAST_PREVIOUS_BIN", "HOLDFAST_TODAYS_BIN"):
        daemon.program.signal(signal.SIGTERM)
        assert daemon.program.wait(8) == 0
        daemon = start(release)
        client.call("acquire", release)
        assert client.call("check", "k")["held"] and [state(daemon, "k").fencing_token] == tokens
    client.call("release", "k")
    await_free(daemon, "k")
