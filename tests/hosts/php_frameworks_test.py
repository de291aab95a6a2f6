# SPDX-License-Identifier: Apache-2.0
"""The Symfony store and the Laravel lock of examples/php, with Debian's packages of both frameworks."""

import os
import signal
import subprocess
from contextlib import ExitStack

import pytest

from framework.http_api import Api
from framework.ports import free_ports
from framework.process import Program
from framework.redis_server import RedisServer
from framework.waiting import boot_now, boot_to, until
from harness import HERE, TIMEOUT

pytestmark = pytest.mark.skipif("php" not in os.environ["HOSTS"].split(), reason="HOSTS leaves out php")

EXAMPLES = HERE.parents[1] / "examples/php"
PRELUDES = {
    "symfony": f"""require 'Symfony/Component/Lock/autoload.php'; require '{EXAMPLES}/Hold.php'; require '{EXAMPLES}/SymfonyStore.php';
        $factory = new Symfony\\Component\\Lock\\LockFactory(new Holdfast\\SymfonyStore());""",
    "laravel": f"""require 'Illuminate/Cache/autoload.php'; require '{EXAMPLES}/Hold.php'; require '{EXAMPLES}/LaravelLock.php';"""}
# Evaluates each line of its input, and prints the value or the exception's class.
REPL = """while ($line = fgets(STDIN)) {
    try { echo json_encode(eval("return $line;")), "\\n"; } catch (Throwable $error) { echo (new ReflectionClass($error))->getShortName(), "\\n"; }
}"""


class Worker:
    def __init__(self, stack: ExitStack, api: Api, framework: str) -> None:
        self.program = stack.enter_context(Program(["php", "-r", PRELUDES[framework] + REPL], env={"HOLDFAST_URL": api.url}, stdin=subprocess.PIPE))
        self._seen = 0

    def begin(self, expression: str) -> None:
        print(expression, file=self.program.process.stdin, flush=True)

    def result(self) -> str:
        self._seen += 1
        return self.program.out.wait_for("", TIMEOUT, after=self._seen - 1)

    def __call__(self, *expressions: str) -> list[str]:
        for expression in expressions:
            self.begin(expression)
        return [self.result() for _ in expressions]


@pytest.fixture
def api(stack: ExitStack, folder: str) -> Api:
    return Api.start(stack, f"memory:{folder}/state")


def max_hold(api: Api) -> float:
    return max(holder["max_hold_remaining_ms"] for holder in api.lock("k")["holders"]) / 1000


@pytest.mark.parametrize(("framework", "create", "attempt", "wait", "ttl"), [
    ("symfony", "$factory->createLock('k')", "acquire()", "acquire(true)", 300),
    ("symfony", "$factory->createLock('k', 900)", "acquire()", "acquire(true)", 900),
    ("laravel", "new Holdfast\\LaravelLock('k', 900)", "get()", "block(50)", 900)], ids=["symfony", "symfony-ttl", "laravel"])
def test_the_lock_of_a_killed_worker_passes_on(stack: ExitStack, api: Api, framework: str, create: str, attempt: str, wait: str, ttl: int) -> None:
    first, second = Worker(stack, api, framework), Worker(stack, api, framework)
    assert first(f"($lock = {create})->{attempt}") == ["true"] and ttl - TIMEOUT < max_hold(api) <= ttl
    assert second(f"($lock = {create})->{attempt}") == ["false"]
    second.begin(f"$lock->{wait}")
    api.wait_queue("k", 1)
    first.program.signal(signal.SIGKILL)
    killed = boot_now()
    assert second.result() == "true" and boot_now() < killed + 15, "long before the lease ends"
    second("$lock->release()")
    api.wait_free("k")


def test_symfony_refreshes_beyond_the_ttl_and_expires_without(stack: ExitStack, api: Api) -> None:
    worker = Worker(stack, api, "symfony")
    assert worker("$factory = new Symfony\\Component\\Lock\\LockFactory(new Holdfast\\SymfonyStore(5)) and true",
                  "($lock = $factory->createLock('k', 5))->acquire()", "$lock->acquire()") == ["true"] * 3
    acquired, token = boot_now(), api.lock("k")["fencing_token"]
    assert worker(*["$lock->refresh(100)"] * 50) == ["null"] * 50
    boot_to(acquired + 6)
    assert worker("$lock->isAcquired()", "$lock->getRemainingLifetime() > 30") == ["true"] * 2 and api.lock("k")["fencing_token"] == token
    assert worker("$lock->refresh(2)") == ["null"]
    boot_to(boot_now() + 2)
    assert worker("$lock->isAcquired()", "$lock->isExpired()", "$lock->refresh()", "$lock->release()") == ["false", "true", "LockConflictedException", "null"]
    api.wait_free("k")


def test_symfony_reports_a_loss_and_an_outage(stack: ExitStack, api: Api) -> None:
    worker = Worker(stack, api, "symfony")
    assert worker("($lock = $factory->createLock('k'))->acquire()") == ["true"]
    api.post("force-release", key="k", immediate=True)
    assert api.post("acquire", key="k").outcome == (200, None)
    assert worker("$lock->refresh(900)", "$lock->isAcquired()", "$lock->acquire()") == ["LockConflictedException", "false", "false"]
    api.daemon.kill()
    assert worker("$lock->acquire()") == ["LockAcquiringException"]


def test_laravel_runs_callbacks_times_out_and_forces(stack: ExitStack, api: Api) -> None:
    worker = Worker(stack, api, "laravel")
    assert worker("($lock = new Holdfast\\LaravelLock('k'))->get(fn () => 7)", "$lock->block(5, fn () => $lock->hold()->isHeld())",
                  "$lock->block(5, fn () => throw new LogicException())", "$lock->release()") == ["7", "true", "LogicException", "false"]
    other = api.post("hold", key="k")
    assert worker("$lock->block(1)", "$lock->forceRelease()") == ["LockTimeoutException", "null"]
    assert other.event()["reason"] == "FORCED"
    api.release(other)
    assert worker("$lock->block(20)", "$lock->get()") == ["true", "false"] and 86_400 - TIMEOUT < max_hold(api) <= 86_400
    assert worker("$lock->release()") == ["true"] and api.lock("k")["free"]


@pytest.mark.parametrize("call", ["get(", "block(5, "])
def test_laravel_reports_a_callback_that_outlasted_its_lock(stack: ExitStack, api: Api, call: str) -> None:
    worker = Worker(stack, api, "laravel")
    lose = "Holdfast\\Hold::forceRelease('k', ['immediate' => true])"
    assert worker(f"($lock = new Holdfast\\LaravelLock('k'))->{call}fn () => {lose})", f"$lock->{call}fn () => {lose} ?? throw new LogicException())",
                  f"$lock->{call}fn () => $lock->release())") == ["RuntimeException", "LogicException", "true"]


@pytest.mark.parametrize(("call", "outcome"), [("isAcquired()", "false"), ("refresh(900)", "LockConflictedException"), ("release()", "LockReleasingException")])
def test_symfony_reports_a_loss_once_and_then_has_no_lifetime(stack: ExitStack, api: Api, call: str, outcome: str) -> None:
    worker = Worker(stack, api, "symfony")
    assert worker("($lock = $factory->createLockFromKey($key = new Symfony\\Component\\Lock\\Key('k')))->acquire()") == ["true"]
    api.post("force-release", key="k")
    until(lambda: worker("Holdfast\\SymfonyStore::holdOf($key)->isHeld()") == ["false"], TIMEOUT, "the loss arrives")
    assert worker(f"$lock->{call}", "$lock->isExpired()", "$lock->getRemainingLifetime() <= 0", "$lock->release()") == [outcome, "true", "true", "null"]
    assert worker("$lock->acquire()", "$lock->isExpired()") == ["true", "false"]


def test_symfony_keeps_no_grant_from_a_refresh_that_failed(stack: ExitStack, folder: str) -> None:
    redis = stack.enter_context(RedisServer(folder))
    api = Api.start(stack, redis.url)
    worker = Worker(stack, api, "symfony")
    assert worker("($lock = $factory->createLock('k'))->acquire()") == ["true"]
    assert redis.client.delete("holdfast:default:k") == 1
    assert worker("$lock->refresh(900)") == ["LockConflictedException"]
    api.wait_free("k")


def test_symfony_frees_an_expired_lock_when_it_is_destroyed(stack: ExitStack, api: Api) -> None:
    worker = Worker(stack, api, "symfony")
    (files,) = worker("count(scandir('/proc/self/fd'))")
    assert worker("($lock = $factory->createLock('k', 5))->acquire()") == ["true"]
    until(lambda: worker("$lock->isExpired()") == ["true"], TIMEOUT, "the TTL ends")
    assert worker("$lock = null", "count(scandir('/proc/self/fd'))") == ["null", files] and api.lock("k")["free"]


def test_a_lock_from_the_symfony_store_has_its_ttl_from_the_start(stack: ExitStack, api: Api) -> None:
    worker = Worker(stack, api, "symfony")
    assert worker("($lock = (new Holdfast\\SymfonyStore())->createLock('k', 5))->acquire()") == ["true"] and max_hold(api) <= 5
    api.wait_free("k")


def test_a_symfony_refresh_carries_the_lock_over_a_restart(stack: ExitStack, folder: str) -> None:
    api = Api.start(stack, stack.enter_context(RedisServer(folder)).url, f"--http=127.0.0.1:{free_ports(1)[0]}")
    worker = Worker(stack, api, "symfony")
    store = "new Holdfast\\SymfonyStore(fields: ['lease' => '15s'])"
    assert worker(f"($lock = (new Symfony\\Component\\Lock\\LockFactory({store}))->createLock('k'))->acquire()") == ["true"]
    acquired = boot_now()
    api.daemon.kill()
    api.daemon.start()
    assert worker("$lock->refresh()") == ["null"]
    boot_to(acquired + 16)
    assert worker("$lock->isAcquired()", "$lock->release()") == ["true", "null"]
