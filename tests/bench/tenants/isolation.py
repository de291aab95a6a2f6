# SPDX-License-Identifier: Apache-2.0
"""How late one tenant's renewals are while another is at all of its quotas and floods the daemon.

Needs tests/ and the generated stubs on PYTHONPATH. Exits with 1 if the p99 is not below a sixth of the lease.
"""

import argparse
import collections
import contextlib
import multiprocessing
import re
import sys
import tempfile
import urllib.request

from holdfast.v1 import requests_pb2, session_pb2

from framework.access import Caller, PolicyFile, by_token, refusal, rule
from framework.daemon import Daemon
from framework.redis_server import RedisServer
from framework.requests import acquire_request
from framework.waiting import boot_now, boot_to

LEASE = 1.5
QUIET_HOLDS = 1000
QUOTAS = {"sessions": 5, "holds": 2000, "waiters": 2000, "watches": 5, "acquires_per_second": 5000}
FLOOD_STREAMS = 4
BATCH = 500


def fill_quotas(noisy):
    """Leaves room only for the flood's sessions. Its leases are long, so that only the quiet tenant's are renewed."""
    session = noisy.session(lease=600)
    watches = [noisy.watch("noisy/") for _ in range(QUOTAS["watches"])]
    with session.batched():
        grants = [session.begin_acquire(f"noisy/{n}") for n in range(QUOTAS["holds"] - 1)]
    for grant in grants:
        grant.result(60)
    with session.batched():
        for _ in range(QUOTAS["waiters"]):
            session.begin_acquire("quiet/0", wait=600)
    noisy.wait_queue("quiet/0", QUOTAS["waiters"], within=60)
    hold = session.acquire("noisy/last")
    assert refusal(noisy.watch).field == "quota.watches"
    assert refusal(noisy.acquire, "noisy/more").field == "quota.holds"
    return watches, requests_pb2.RenewRequest(key=hold.key, owner=hold.owner, hold_id=hold.hold_id).SerializeToString()


def flood(address, renewal, seconds):
    """Sends batches without a pause, with two in flight. Returns how often each outcome came back."""
    kinds = [{"acquire": acquire_request("noisy/more")}, {"acquire": acquire_request("quiet/0", wait=600)},
             {"acquire": acquire_request("forbidden")}, {"renew": requests_pb2.RenewRequest.FromString(renewal)}]
    message = session_pb2.SessionRequest(commands=[session_pb2.SessionCommand(**kinds[n % len(kinds)]) for n in range(BATCH)])
    room = multiprocessing.Semaphore(2)
    end = boot_now() + seconds

    def requests():
        yield session_pb2.SessionRequest(open=session_pb2.SessionOpen(protocol=1, ttl={"seconds": 600}))
        sent = 0
        while room.acquire(timeout=60) and boot_now() < end:
            for command in message.commands:
                command.request_id = sent = sent + 1
            yield message

    outcomes = collections.Counter()
    with Caller(address, "noisy") as noisy:
        for response in noisy.stub.Session(requests()):
            before = outcomes.total() // BATCH
            outcomes.update(event.reply.error.field or "renewed" for event in response.events if event.HasField("reply"))
            for _ in range(outcomes.total() // BATCH - before):
                room.release()
    return outcomes


def lateness(admin):
    """The daemon's histogram: renewals by upper bound in seconds, cumulative."""
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://{admin}/metrics", timeout=30) as page:
        rows = re.findall(r'^holdfast_renewal_lateness_seconds_bucket\{le="(.*)"\} (\S+)', page.read().decode(), re.MULTILINE)
    return {float(bound): float(count) for bound, count in rows}


def p99_during(admin, action):
    before = lateness(admin)
    result = action()
    counts = {bound: count - before[bound] for bound, count in lateness(admin).items()}
    total = max(counts.values())
    assert total > QUIET_HOLDS, "the quiet tenant's holds were not renewed"
    return min(bound for bound, count in counts.items() if count >= 0.99 * total), result


def measure(seconds):
    with contextlib.ExitStack() as stack:
        folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="holdfast-"))
        policy = PolicyFile(folder, {"quiet": by_token("quiet"), "noisy": by_token("noisy", **QUOTAS)},
                            [rule("*", "acquire", "inspect", "watch", prefix=["quiet/", "noisy/"])])
        redis = stack.enter_context(RedisServer(folder))
        daemon = stack.enter_context(Daemon(redis.url, "--no-grace", "--max-lease=10m", "--default-max-hold=0",
                                            "--admin=127.0.0.1:0", policy.option))
        admin = re.search(r"[\d.]+:\d+", daemon.program.out.wait_for("admin: ", 10))[0]
        pool = stack.enter_context(multiprocessing.get_context("spawn").Pool(FLOOD_STREAMS))
        quiet = stack.enter_context(Caller(daemon.address, "quiet")).session(lease=LEASE)
        with quiet.batched():
            grants = [quiet.begin_acquire(f"quiet/{n}") for n in range(QUIET_HOLDS)]
        for grant in grants:
            grant.result(60)
        alone, _ = p99_during(admin, lambda: boot_to(boot_now() + seconds / 2))
        _watches, renewal = fill_quotas(stack.enter_context(Caller(daemon.address, "noisy")))
        loaded, outcomes = p99_during(admin, lambda: pool.starmap(flood, [(daemon.address, renewal, seconds)] * FLOOD_STREAMS))
        return alone, loaded, sum(outcomes, collections.Counter()), quiet.lost.qsize()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=float, default=20)
    seconds = parser.parse_args().seconds
    alone, loaded, outcomes, lost = measure(seconds)
    print(f"noisy tenant: {outcomes.total() / seconds:,.0f} commands/s: {dict(outcomes)}")
    print(f"quiet tenant: renewal lateness p99 at most {alone * 1000:g} ms alone, {loaded * 1000:g} ms under the flood; "
          f"lease/6 is {LEASE / 6 * 1000:g} ms; {lost} of {QUIET_HOLDS} locks lost")
    return 0 if loaded <= LEASE / 6 and lost == 0 else 1


if __name__ == "__main__":
    sys.exit(main())
