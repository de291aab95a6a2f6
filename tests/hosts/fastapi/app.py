# SPDX-License-Identifier: Apache-2.0
"""FastAPI with the blocking client in a `def` dependency, which pool threads enter and leave, or with the asyncio client."""

import asyncio
import contextlib
import os
from typing import Annotated

import holdfast

from counter_client import increment
from fastapi import Depends, FastAPI

client, async_client = holdfast.Client(), holdfast.aio.Client()


@contextlib.asynccontextmanager
async def lifespan(_):
    with client:
        async with async_client:
            yield


def blocking_lock():
    with client.lock("counter", wait=60) as lock:
        yield lock


async def async_lock():
    async with async_client.lock("counter", wait=60) as lock:
        yield lock


app = FastAPI(lifespan=lifespan)
counter_lock = Depends({"dependency": blocking_lock, "async": async_lock}[os.environ["VARIANT"]], scope="function")


@app.get("/ready")
async def ready():
    pass


@app.post("/increment")
async def increment_counter(lock: Annotated[object, counter_lock]):
    await asyncio.to_thread(increment, lock.token)
