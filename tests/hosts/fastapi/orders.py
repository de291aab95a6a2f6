# SPDX-License-Identifier: Apache-2.0
import contextlib
from typing import Annotated

import holdfast

import shop
from fastapi import Depends, FastAPI, Path, Request, Response


@contextlib.asynccontextmanager
async def lifespan(app):
    async with holdfast.aio.Client() as client:
        yield {"locks": client}


app = FastAPI(lifespan=lifespan)


@app.exception_handler(holdfast.HoldfastError)
async def lock_failed(request, error):
    status = 409 if isinstance(error, holdfast.LockBusyError) else 503
    return Response("try again", status, headers={"Retry-After": "1"})


async def order_lock(request: Request, order_id: Annotated[int, Path(ge=0, lt=2**63)]):  # a key has at most 512 bytes
    async with request.state.locks.lock(f"order:{order_id}", wait=5) as lock:
        yield lock


OrderLock = Annotated[holdfast.aio.Lock, Depends(order_lock, scope="function")]


@app.post("/orders/{order_id}/ship")
async def ship(order_id: int, lock: OrderLock):
    await shop.ship(order_id, lock.token)
