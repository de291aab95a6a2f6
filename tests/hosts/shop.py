# SPDX-License-Identifier: Apache-2.0
"""The application around the recipes of client/python/RECIPES.md. Work on order or account 1 increments the counter."""

import asyncio
import os
import sqlite3
import uuid

from counter_client import increment, read, write


async def ship(order_id, token):
    if order_id == 1:
        value = await asyncio.to_thread(read)
        await asyncio.to_thread(write, value + 1, token)


def settle(account, token):
    if account == 1:
        increment(token)


def print_statement(account):
    settle(account, 0)


def charge(account, cents, request_id):
    """Ignores the request's id, as the worst payment provider would."""
    settle(account, 0)
    return uuid.uuid4().hex


def database():
    return sqlite3.connect(os.environ["DATABASE"], timeout=60)
