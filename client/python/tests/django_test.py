# SPDX-License-Identifier: Apache-2.0
"""Locks inside Django's transactions and requests. Each test is a program, because Django's settings are global."""

from helpers import python

SETUP = """
    import contextlib, gc, sys, time
    import django, holdfast
    from django.conf import settings
    from django.db import transaction
    from holdfast.django import lock_for_transaction

    settings.configure(
        DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:", "ATOMIC_REQUESTS": True}},
        INSTALLED_APPS=["holdfast.django"], ROOT_URLCONF="__main__", ALLOWED_HOSTS=["*"], SECRET_KEY="test",
    )
    django.setup()
    gc.disable()  # a rollback must not wait for the collector
    client = holdfast.Client()

    def locked():
        client.semaphore(key + "sync", 1).acquire().release()  # follows a release that nobody waited for
        return client.inspect(key).locked
"""


def run(key, source):
    return python(f"key = {key!r}", SETUP, source)


def test_a_lock_lasts_until_the_outermost_commit(key):
    source = """
        with transaction.atomic():
            connection = transaction.get_connection()
            connection.commit = lambda commit=connection.commit: (commit(), print("committed", locked()))
            with transaction.atomic():
                lock = lock_for_transaction(client, key)
            with client.lock(key, wait=0):
                pass
            assert lock.held and locked()
        assert not lock.held and not locked()
    """
    ran = run(key, source)
    assert (ran.stdout, ran.stderr) == ("committed True\n", "")


def test_a_lock_ends_with_a_rollback_of_the_transaction_or_its_savepoint(key):
    source = """
        try:
            with transaction.atomic():
                lock = lock_for_transaction(client, key)
                raise KeyError
        except KeyError:
            assert not lock.held and not locked()
        with transaction.atomic():
            outer = lock_for_transaction(client, key + "outer")
            with transaction.atomic():
                lock = lock_for_transaction(client, key)
                transaction.set_rollback(True)
            assert outer.held and not lock.held and not locked()
    """
    run(key, source)


def test_closing_the_client_keeps_the_key_until_the_commit(key):
    source = """
        own = holdfast.Client()
        with transaction.atomic():
            lock_for_transaction(own, key)
            own.close()
            assert locked()
        assert client.acquire(key, wait=5)
    """
    assert "committed without its lock" in run(key, source).stderr


def test_a_lock_for_no_transaction_is_refused(key):
    source = """
        with contextlib.suppress(transaction.TransactionManagementError):
            lock_for_transaction(client, key)
            sys.exit("it was accepted")
        assert not locked()
    """
    run(key, source)


def test_an_asyncio_client_is_refused_with_the_cause(key):
    source = """
        try:
            with transaction.atomic():
                lock_for_transaction(holdfast.aio.Client(), key)
        except TypeError as error:
            print(error)
    """
    assert "not a holdfast.aio.Client" in run(key, source).stdout


def test_only_a_release_before_the_commit_warns(key):
    source = """
        import logging, queue
        from logging.handlers import QueueHandler

        records = queue.Queue()
        logging.getLogger("holdfast").addHandler(QueueHandler(records))
        with client.lock(key + "outside"), transaction.atomic(), client.lock(key + "outside"):
            pass
        with client.lock(key + "outside"), transaction.atomic():
            with client.semaphore(key + "permit", 2):
                pass
            for _ in range(2):
                with client.lock([key + "outside", key]):
                    pass
        print(records.get(timeout=20).getMessage())
        client.close()
        assert records.empty()
    """
    assert f"{key!r} was released inside an open transaction" in run(key, source).stdout


def test_a_request_does_not_reenter_an_earlier_one_but_a_transaction_does(key):
    source = """
        from django.http import HttpResponse
        from django.test import Client
        from django.urls import path

        urlpatterns = [
            path("plain", lambda _: HttpResponse(bool(client.try_acquire(key)))),
            path("atomic", lambda _: HttpResponse(lock_for_transaction(client, key + "2", wait=0).held)),
        ]
        assert [Client().get("/plain").content for _ in range(2)] == [b"True", b"False"]
        with transaction.atomic():  # as in a TestCase
            assert [Client().get("/atomic").content for _ in range(2)] == [b"True", b"True"]
    """
    run(key, source)


def test_a_block_or_release_keeps_the_lock_until_the_commit_but_reports_a_loss(key):
    source = """
        with transaction.atomic():
            with lock_for_transaction(client, key) as lock:
                pass
            lock.release()
            lock.release_nowait()
            assert lock.held and locked()
        assert not locked()
        own = holdfast.Client()
        with contextlib.suppress(holdfast.LockLostError), transaction.atomic(), lock_for_transaction(own, key):
            transaction.on_commit(lambda: print("committed"))
            own.close()
    """
    assert run(key, source).stdout == ""


def test_a_block_in_another_thread_leaves_the_lock_with_its_transaction(key):
    source = """
        from concurrent.futures import ThreadPoolExecutor

        def write(lock):
            with lock:
                pass
        with transaction.atomic(), ThreadPoolExecutor() as pool:
            pool.submit(write, lock_for_transaction(client, key)).result()
            with client.lock(key, wait=0):
                pass
    """
    run(key, source)


def test_a_failing_commit_callback_does_not_keep_the_lock(key):
    source = """
        try:
            with transaction.atomic():
                transaction.on_commit(lambda: 1 / 0)
                lock_for_transaction(client, key)
        except ZeroDivisionError:
            print(locked())
    """
    assert run(key, source).stdout == "False\n"


def test_the_error_of_a_later_acquire_does_not_keep_the_lock(key):
    source = """
        rival = client.acquire(key + "busy", reentrant=False)
        try:
            with transaction.atomic():
                lock_for_transaction(client, key)
                lock_for_transaction(client, [key, key + "busy"], wait=0)
        except holdfast.LockBusyError:
            print(locked())
    """
    assert run(key, source).stdout == "False\n"


def test_a_transaction_can_take_two_permits(key):
    source = """
        with transaction.atomic():
            for _ in range(2):
                lock_for_transaction(client, key, permits=2, reentrant=False)
            print(len(client.inspect(key).holders))
    """
    assert run(key, source).stdout == "2\n"


def test_a_manual_transaction_is_refused(key):
    source = """
        transaction.set_autocommit(False)
        with contextlib.suppress(transaction.TransactionManagementError), transaction.atomic():
            lock_for_transaction(client, key)
        print(locked())
    """
    assert run(key, source).stdout == "False\n"


def test_a_test_case_captures_the_release_with_its_own_callbacks(key):
    source = """
        from django.test import TestCase

        atomics = TestCase._enter_atomics()
        transaction.on_commit(lambda: print("not captured"))
        with TestCase.captureOnCommitCallbacks(execute=True):
            lock_for_transaction(client, key)
        print(locked())
    """
    assert run(key, source).stdout == "False\n"
