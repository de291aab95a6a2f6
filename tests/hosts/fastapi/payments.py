# SPDX-License-Identifier: Apache-2.0
import contextlib
from typing import Annotated

import holdfast

import shop
from fastapi import FastAPI, Header, HTTPException, Path, Query

client = holdfast.Client()
app = FastAPI()

FIND = "SELECT cents, receipt FROM payments WHERE request_id = ?"
RECORD = "INSERT INTO payments (request_id, cents, receipt) VALUES (?, ?, ?) ON CONFLICT (request_id) DO NOTHING"


@app.post("/accounts/{account}/payments")
def pay(
    account: Annotated[int, Path(ge=0, lt=2**63)],
    cents: Annotated[int, Query(gt=0, lt=2**63)],  # charge only what can be recorded
    idempotency_key: Annotated[str, Header(pattern=r"^[\w-]{1,100}$")],
):
    request_id = f"{account}:{idempotency_key}"
    try:
        with client.lock(f"payment:{request_id}", wait=30), contextlib.closing(shop.database()) as db:
            if not db.execute(FIND, [request_id]).fetchone():
                receipt = shop.charge(account, cents, request_id)
                db.execute(RECORD, [request_id, cents, receipt])
                db.commit()  # before the release
            paid, receipt = db.execute(FIND, [request_id]).fetchone()
    except holdfast.HoldfastError as error:
        raise HTTPException(503, "try again with the same key") from error
    if paid != cents:
        raise HTTPException(422, "the key was used for another payment")
    return {"receipt": receipt}
