# SPDX-License-Identifier: Apache-2.0
"""A retry, renewal or resume at another daemon changes nothing about who holds a lock, or until when."""
from contextlib import ExitStack

import pytest

from framework.cli import holdfast
from framework.daemon import Daemon
from framework.raw_session import RawSession
from framework.requests import loss_name, outcome, seconds
from framework.unary_client import UnaryClient
from framework.waiting import boot_now, boot_to, until


@pytest.fixture
def keep():
    """Closes what it is given when the test ends."""
    with ExitStack() as stack:
        yield stack.enter_context


def test_a_second_daemon_promises_only_what_the_first_respects(shared_store, keep):
    first, second = (keep(UnaryClient(keep(Daemon(shared_store, "--no-grace")).address)) for _ in range(2))
    request = {"owner": "an-owner-who-retries", "command_id": "once", "lease": 4}
    first.acquire("retried", **request)
    grant = first.acquire("renewed", lease=4)
    boot_to(boot_now() + 0.9)
    sent = boot_now()
    promises = {"retried": second.acquire("retried", **request), "renewed": second.renew(grant, lease=0.5)}
    for key, promise in promises.items():
        kept_until = seconds(first.inspect(key).holders[0].expires_in) + boot_now()
        assert kept_until >= sent + seconds(promise.lease) - seconds(promise.safety_margin), key


def test_what_has_expired_is_free_at_a_daemon_that_never_saw_it(shared_store, keep):
    idle = keep(Daemon(shared_store, "--no-grace"))
    with Daemon(shared_store, "--no-grace") as first, UnaryClient(first.address) as client:
        for name in ("idle", "new"):
            client.release(client.acquire(f"cron-{name}", min_hold=3))
            client.acquire(f"dead-{name}", lease=3)
        client.acquire("live", lease=60)
    boot_to(boot_now() + 3 + 2.5)
    for name, daemon in (("idle", idle), ("new", keep(Daemon(shared_store, "--no-grace")))):
        client = keep(UnaryClient(daemon.address))
        got = [outcome(client.try_acquire(key)) == "ACQUIRED" for key in (f"cron-{name}", f"dead-{name}", "live")]
        assert got == [True, True, False], name


def test_a_resume_elsewhere_reports_why_a_hold_was_ended(shared_store, keep):
    first, second = (keep(Daemon(shared_store, "--no-grace")) for _ in range(2))
    for reason in ("FORCED", "SESSION_CLOSED", "FEED_MISSED"):
        session = keep(RawSession(first.address, acks=False, reconnect_grace=30))
        hold = session.acquire(reason, feed=0.2 if reason == "FEED_MISSED" else 0)
        if reason == "FORCED":
            holdfast(first.address, "force-release", reason)
        if reason == "SESSION_CLOSED":
            holdfast(first.address, "close-session", session.session_id)
        assert session.wait_lost(hold, 10) == reason
        keep(UnaryClient(first.address)).inspect(reason)  # follows the revocation to the store
        session.break_off()
        hold.lost = None  # as if the notification had not arrived
        resumed = keep(RawSession(second.address, resumes=session))
        assert [loss_name(lost) for lost in resumed.opened.lost] == [reason]
        assert not resumed.opened.kept
        resumed.lost_ack(hold.hold_id)
        keep(UnaryClient(second.address)).wait_free(reason, 10)


def test_a_late_resume_at_another_daemon_takes_nothing(shared_store, keep):
    first, second = (keep(Daemon(shared_store, "--no-grace")) for _ in range(2))
    broken = keep(RawSession(first.address, reconnect_grace=30))
    hold = broken.acquire("k")
    broken.break_off()
    live = keep(RawSession(first.address, resumes=broken))
    live.renew(hold)
    late = keep(RawSession(second.address, resumes=broken, pings=False))
    assert not late.opened.kept
    late.half_close()
    late.ended.result(10)
    assert live.release(live.holds[hold.hold_id]) == 0


def test_the_former_daemon_loses_a_race_to_reclaim(redis_server, keep):
    first, second = (keep(Daemon(redis_server.url, "--no-grace")) for _ in range(2))
    broken = keep(RawSession(first.address, lease=60, reconnect_grace=60))
    hold = broken.acquire("k", note="a note")
    broken.break_off()
    live = keep(RawSession(second.address, resumes=broken))
    assert keep(UnaryClient(second.address)).try_acquire("k").holders[0].note == "a note"
    second.program.stop()
    redis_server.restart()
    field = ("holdfast:default:k", f"#h{hold.hold_id}")
    stale = until(lambda: redis_server.client.hget(*field), 15, "the former daemon reclaims")
    second.program.go_on()
    second.log.wait_for("reclaiming this daemon's locks")
    until(lambda: redis_server.client.hget(*field) != stale, 15, "the live daemon takes over")
    assert live.release(live.holds[hold.hold_id]) == 0
    assert not redis_server.client.exists(field[0])


@pytest.mark.parametrize("lease", [2, 30, 50])
def test_a_renewal_without_a_lease_uses_that_of_the_acquire(daemon, client, lease):
    grant = client.acquire("k", lease=lease)
    boot_to(boot_now() + 0.3)
    assert seconds(client.renew(grant).lease) == pytest.approx(lease, abs=0.05)
