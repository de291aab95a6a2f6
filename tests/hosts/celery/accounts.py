# SPDX-License-Identifier: Apache-2.0
import holdfast

import shop
from celery import shared_task

client = holdfast.Client()  # each worker process opens its own session


@shared_task(autoretry_for=(holdfast.LockBusyError, holdfast.UnavailableError), retry_backoff=True, max_retries=20)
def settle(account):
    """Runs later if the account is being settled."""
    with client.lock(f"account:{account}", wait=0, max_hold=3600) as lock:
        shop.settle(account, lock.token)


@shared_task(throws=(holdfast.LockBusyError,))
@client.synchronized("statement:{account}", wait=0, max_hold=3600)
def print_statement(account):
    """Fails without a traceback if the statement is being printed."""
    shop.print_statement(account)
