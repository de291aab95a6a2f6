# SPDX-License-Identifier: Apache-2.0
"""Keys that a decorator builds from the arguments."""

import asyncio
import contextlib
import functools
import inspect
import types

import pytest
from helpers import until

import holdfast


def test_each_call_locks_the_key_of_its_arguments(client, key):
    @client.synchronized(key + ":{{eu}}:{order.id:03}:{lines[0]}:{kind}:{extra}", wait=0)
    def pay(order, lines, kind="card", **rest):
        """Pays."""
        return client.inspect(key + ":{eu}:007:a:card:x").locked

    order = types.SimpleNamespace(id=7)
    assert pay(order, ["a"], extra="x") and pay(lines="ab", order=order, extra="x")
    assert not pay(order, ["a"], "cash", extra="x")
    assert pay.__doc__ == "Pays." and list(inspect.signature(pay).parameters) == ["order", "lines", "kind", "rest"]
    with client.acquire(key + ":{eu}:007:a:card:x", reentrant=False), pytest.raises(holdfast.LockBusyError):
        pay(order, ["a"], extra="x")


def test_methods_and_several_keys(client, key):
    class Bank:
        name = key

        @client.synchronized(["{self.name}:{source}", "{self.name}:{target}"])
        def transfer(self, source, target):
            return [client.inspect(f"{key}:{account}").locked for account in (1, 2)]

    assert (Bank().transfer(1, 2), Bank().transfer(2, 2)) == ([True, True], [False, True])


def test_annotations_may_name_what_only_a_type_checker_imports(client, key):
    @client.synchronized(key + ":{number}")
    def pay(number: Decimal) -> Decimal:  # noqa: F821
        return client.inspect(key + ":7").locked

    @client.lock(key + ":{eu}")
    def refund(number: Decimal):  # noqa: F821
        return client.inspect(key + ":{eu}").locked

    assert pay(7) and refund(7)


def test_coroutines(key):
    client = holdfast.aio.Client(connect_timeout=30)

    @client.synchronized(key + ":{number}", wait=0)
    async def hold(number, others):
        return await asyncio.gather(*(hold(other, []) for other in others), return_exceptions=True)

    same, different = asyncio.run(hold(1, [1, 2]))
    assert isinstance(same, holdfast.LockBusyError) and different == []


def test_the_braces_of_a_plain_key_stay_literal(client, key, caplog):
    for literal, warnings in ((key + "{shard}", 0), (key + "{", 0), (key + "{order_id}", 1)):
        assert client.lock(literal)(lambda order_id, name=literal: client.inspect(name).locked)(7)
        assert ["synchronized" in record.message for record in caplog.records] == [True] * warnings


@pytest.mark.parametrize("template", ["{order}", "{}", "{0}", "{order_id", "}", "{order_id:{width}}"])
def test_a_wrong_template_fails_at_decoration(client, template):
    with pytest.raises(holdfast.InvalidArgumentError, match="literal brace"):
        client.synchronized(template)(lambda order_id: None)


@pytest.mark.parametrize(("template", "value"), [("{x}", object()), ("{x.id}", 1), ("{x:d}", "a"), ("{x}", "a\n")])
def test_arguments_that_make_no_key_fail_before_the_call(client, template, value):
    with pytest.raises(holdfast.InvalidArgumentError):
        client.synchronized(template)(lambda x: pytest.fail("it ran"))(value)


def test_functions_that_would_run_after_the_release_are_rejected(client):
    def generator():
        yield

    for decorate, function in ((client, asyncio.sleep), (client, generator), (holdfast.aio.Client(), generator)):
        with pytest.raises(TypeError):
            decorate.synchronized("k")(function)


@pytest.mark.parametrize("value", [[object()], {"a": object()}, "text".upper, lambda: None, {"a", "b"}])
def test_a_value_whose_text_differs_between_processes_is_rejected(client, key, value):
    with pytest.raises(holdfast.InvalidArgumentError, match="differs in each process"):
        client.synchronized(key + "{argument}")(lambda argument: None)(value)


def wrapped(function, finish=lambda result: result):
    """As a tracing or retrying decorator would."""
    return functools.wraps(function)(lambda *args: finish(function(*args)))


async def coroutine(*_):
    return 1


def generator(*_):
    yield 1


async def async_generator(*_):
    yield 1


DEFERRING = [
    lambda *_: coroutine(),
    wrapped(coroutine),
    wrapped(generator),
    wrapped(async_generator),
    contextlib.contextmanager(generator),
    contextlib.asynccontextmanager(async_generator),
]


@pytest.mark.parametrize("function", DEFERRING)
def test_a_wrapper_does_not_hide_a_body_that_would_run_after_the_release(client, key, function):
    with pytest.raises(TypeError, match="after the release"):
        client.synchronized(key)(function)()
    with pytest.raises(TypeError, match="after the release"):
        client.lead(key, "value", function)
    assert not client.inspect(key).locked


def test_lock_warns_once_of_a_body_that_runs_after_the_release(client, key, caplog):
    locked = client.lock(key)(wrapped(coroutine))
    assert [asyncio.run(locked()) for _ in range(2)] == [1, 1]
    until(lambda: "after the release" in caplog.text)
    assert caplog.text.count("after the release") == 1


def test_a_body_that_has_run_under_the_lock_is_accepted(client, key):
    assert client.synchronized(key)(wrapped(coroutine, asyncio.run))() == 1
    assert client.synchronized(key)(wrapped(generator, list))() == [1]
    assert list(client.synchronized(key)(lambda: (row for row in [1]))()) == [1]
