# SPDX-License-Identifier: Apache-2.0
"""The driver of ../README.md. It uses the asyncio client; client/python/tests covers the blocking one."""

import asyncio
import json
import sys

import holdfast

ERRORS = {
    holdfast.LockBusyError: "busy", holdfast.DeadlockError: "busy", holdfast.LockLostError: "lost",
    holdfast.UnavailableError: "unavailable", holdfast.InvalidArgumentError: "invalid_argument",
    holdfast.SelfWaitError: "self_wait", holdfast.UnauthenticatedError: "unauthenticated",
    holdfast.PermissionDeniedError: "permission_denied", holdfast.ResourceExhaustedError: "resource_exhausted",
    asyncio.CancelledError: "cancelled",
}
clients, locks = {}, {}


async def acquire(client, keys, mode=None, limit=None, cancel_after_us=None, **options):
    task = asyncio.create_task(client.acquire(keys, shared=mode == "shared", permits=limit, **options))
    if cancel_after_us is not None:
        asyncio.get_running_loop().call_later(cancel_after_us / 1e6, task.cancel)
    return await task


async def perform(op, client=None, lock=None, key=None, **fields):
    if op == "connect":
        clients[client] = holdfast.aio.Client(fields.pop("addresses", None), **fields)
        return {}
    client = clients.get(client)
    match op:
        case "close":
            await client.close()
        case "acquire" | "campaign":
            held = locks[lock] = await (acquire(client, **fields) if op == "acquire" else client.campaign(key, **fields))
            return {"tokens": list(held.tokens.values()), "owner": held.owner}
        case "release":
            await locks[lock].release()
        case "heartbeat":
            await locks[lock].heartbeat()
        case "check":
            return {"held": locks[lock].held}
        case "await_loss":
            loss = await locks[lock].wait_lost()
            return {"reason": loss.reason.name, "message": str(loss)}
        case "nest":
            async with client.lock(key) as outer:
                async with client.lock(key) as inner:
                    tokens = [outer.token, inner.token]
                return {"tokens": tokens, "held": outer.held}
        case "siblings":
            async with client.lock(key):
                children = [client.acquire(key, wait=fields["wait"]) for _ in range(fields["count"])]
                results = await asyncio.gather(*children, return_exceptions=True)
            return {"results": [ERRORS.get(type(result), "acquired") for result in results]}
        case "burst":
            held = await asyncio.gather(*(client.acquire(f"{fields['prefix']}{n}", wait=60) for n in range(fields["count"])))
            await asyncio.gather(*(one.release() for one in held))
            return {"acquired": len(held)}
        case "observe":
            values = []
            async for leader in client.observe(key):
                values += [leader.value] if leader else []
                if fields["until"] in values:
                    return {"values": values}
        case _:
            raise ValueError(f"unknown op {op}")
    return {}


async def respond(request):
    number = request.pop("id")
    fields = {name.removesuffix("_ms"): value / 1000 if name.endswith("_ms") else value for name, value in request.items()}
    try:
        response = await perform(**fields)
    except (holdfast.HoldfastError, asyncio.CancelledError) as error:
        response = {"error": ERRORS.get(type(error), "other"), "message": str(error)}
        if isinstance(error, holdfast.LockLostError):
            response["reason"] = error.reason.name
    print(json.dumps({"id": number, **response}), flush=True)


async def main():
    tasks = set()
    while line := await asyncio.to_thread(sys.stdin.readline):
        tasks.add(task := asyncio.create_task(respond(json.loads(line))))
        task.add_done_callback(tasks.discard)


asyncio.run(main())
