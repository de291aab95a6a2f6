# SPDX-License-Identifier: Apache-2.0
"""The driver of ../README.md. It uses the asyncio client, except in `dispatch`; client/python/tests covers the blocking one."""

import asyncio
import atexit
import contextlib
import contextvars
import json
import os
import sys
import threading
import time

import holdfast

ERRORS = {
    holdfast.LockBusyError: "busy", holdfast.DeadlockError: "busy", holdfast.LockLostError: "lost",
    holdfast.UnavailableError: "unavailable", holdfast.InvalidArgumentError: "invalid_argument",
    holdfast.SelfWaitError: "self_wait", holdfast.UnauthenticatedError: "unauthenticated",
    holdfast.PermissionDeniedError: "permission_denied", holdfast.ResourceExhaustedError: "resource_exhausted",
    asyncio.CancelledError: "cancelled", TypeError: "invalid_argument",
}
clients, blocking_clients, locks, blocks, loops = {}, {}, {}, {}, {}
exiting = asyncio.Event()


class Block:
    """A task inside `async with`, which runs jobs until it gets None."""

    def __init__(self, client, key):
        self.client, self.jobs = client, asyncio.Queue()
        self.entered = asyncio.get_running_loop().create_future()
        self.task = asyncio.create_task(self.run(key))

    async def run(self, key):
        async with self.client.lock(key) as lock:
            self.entered.set_result(lock)
            while True:
                with contextlib.suppress(asyncio.CancelledError):  # a loss does not end the block
                    if not (job := await self.jobs.get()):
                        return
                    await self.nest(*job)

    async def nest(self, key, wait, result):
        try:
            async with self.client.lock(key, wait=wait) as inner:
                tokens = [inner.token]
            result.set_result(tokens)
        except holdfast.HoldfastError as error:
            result.set_exception(error)


class Work:
    """A leader loop whose work notes its cancellation, and ends only when it is told to."""

    def __init__(self):
        self.state = {"started": 0, "running": 0}
        self.endings = asyncio.Queue()
        self.task = asyncio.current_task()

    async def __call__(self, term):
        self.state.update(started=self.state["started"] + 1, running=self.state["running"] + 1, tokens=[term.token], stopping=False)
        self.term = term
        while True:
            try:
                fail = await self.endings.get()
                break
            except asyncio.CancelledError:
                self.state["stopping"] = True
        self.state["running"] -= 1
        if fail:
            raise RuntimeError("the work failed")


def dispatch(client, key, count, limit=None):
    take = client.semaphore(key, limit).try_acquire if limit else lambda: contextvars.copy_context().run(client.try_acquire, key)
    held = [lock for lock in (take() for _ in range(count)) if lock]
    for lock in held:
        lock.release()
    return len(held)


def fork(client, lock):
    async def child():
        os.write(write, b"1" if lock.held else b"0")
        await lock.release()
        await client.close()

    read, write = os.pipe()
    if not (pid := os.fork()):
        asyncio.run(child())
        atexit._run_exitfuncs()
        os._exit(0)  # this thread cannot unwind into the parent's event loop
    os.close(write)
    with open(read, "rb") as pipe:
        return {"held_in_child": pipe.read(1) == b"1", "status": os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])}


def keep_sessionless(name, lock):
    locks[name] = lock
    return {"tokens": [lock.token], "key": lock.key, "handle": lock.serialize(), "shown": f"{lock} {lock!r} {vars(lock)}"}


def party(entry, **fields):
    return {"note": entry.note, "mode": entry.mode, **{name: getattr(entry.client, name, None) for name in ("name", "host", "pid")}, **fields}


async def acquire(method, keys, mode=None, limit=None, cancel_after_us=None, **options):
    task = asyncio.create_task(method(keys, shared=mode == "shared", permits=limit, **options))
    if cancel_after_us is not None:
        asyncio.get_running_loop().call_later(cancel_after_us / 1e6, task.cancel)
    return await task


async def perform(op, client=None, lock=None, key=None, **fields):
    if op == "connect":
        addresses = fields.pop("addresses", None)
        clients[client], blocking_clients[client] = holdfast.aio.Client(addresses, **fields), holdfast.Client(addresses, **fields)
        return {}
    client, blocking = clients.get(client), blocking_clients.get(client)
    match op:
        case "close":
            await asyncio.gather(client.close(), asyncio.to_thread(blocking.close))
        case "enter":
            block = Block(client, key)
            await asyncio.wait([block.entered, block.task], return_when=asyncio.FIRST_COMPLETED)
            locks[lock], blocks[lock] = await (block.entered if block.entered.done() else block.task), block
            return {"tokens": [locks[lock].token], "owner": locks[lock].owner}
        case "inside":
            result = asyncio.get_running_loop().create_future()
            blocks[lock].jobs.put_nowait((key, fields["wait"], result))
            return {"tokens": await result}
        case "release" if lock in blocks:
            blocks[lock].jobs.put_nowait(None)
            await blocks.pop(lock).task
        case "dispatch":
            return {"acquired": await asyncio.to_thread(dispatch, blocking, key, **fields)}
        case "fork":
            return await asyncio.to_thread(fork, client, locks[lock])
        case "crowd":
            async def visit():
                await (await client.acquire(key, wait=600)).release()

            return {"acquired": len(await asyncio.gather(*(visit() for _ in range(fields["count"]))))}
        case "acquire" | "campaign":
            held = locks[lock] = await (acquire(client.acquire, **fields) if op == "acquire" else client.campaign(key, **fields))
            return {"tokens": list(held.tokens.values()), "owner": held.owner}
        case "release":
            await locks[lock].release()
        case "heartbeat":
            await locks[lock].heartbeat()
        case "check":
            return {"held": locks[lock].held}
        case "await_loss":
            loss = await locks[lock].wait_lost()
            if "stall" in fields:
                asyncio.get_running_loop().call_soon(time.sleep, fields["stall"])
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
            prefix, count = fields.pop("prefix"), fields.pop("count")
            held = await asyncio.gather(*(client.acquire(f"{prefix}{n}", wait=60, **fields) for n in range(count)))
            if "max_hold" in fields:
                locks[object()] = held
            else:
                await asyncio.gather(*(one.release() for one in held))
            return {"acquired": len(held)}
        case "observe":
            values = []
            async for leader in client.observe(key):
                values += [leader.value] if leader else []
                if fields["until"] in values:
                    return {"values": values}
        case "exit":
            await locks[lock].release()
            exiting.set()
            await asyncio.Future()
        case "lead":
            loops[lock] = Work()
            await client.lead(key, fields["value"], loops[lock])
        case "term":
            return loops[lock].state if lock in loops else {"started": 0}
        case "finish":
            loops[lock].endings.put_nowait(fields.get("fail"))
        case "resign":
            await loops[lock].term.release()
        case "cancel":
            loops[lock].task.cancel()
        case "inspect":
            state = await client.inspect(key)
            return {**vars(state), "waiters": [party(one, waited_ms=one.waiting_for * 1000) for one in state.waiters],
                    "holders": [party(one, token=one.token, held_ms=one.held_for * 1000, expires_ms=one.expires_in * 1000)
                                for one in state.holders]}
        case "acquire_sessionless":
            return keep_sessionless(lock, await acquire(client.acquire_sessionless, key, **fields))
        case "restore":
            return keep_sessionless(lock, client.restore(fields["handle"]))
        case "renew":
            await locks[lock].renew(**fields)
        case _:
            raise ValueError(f"unknown op {op}")
    return {}


async def respond(request):
    number, extra = request.pop("id"), request.pop("extra", {})
    fields = {name.removesuffix("_ms"): value / 1000 if name.endswith("_ms") else value for name, value in request.items()}
    try:
        response = await perform(**fields, **extra)
    except (holdfast.HoldfastError, TypeError, RuntimeError, asyncio.CancelledError) as error:
        if exiting.is_set():
            return
        response = {"error": ERRORS.get(type(error), "other"), "message": str(error)}
        if isinstance(error, holdfast.LockLostError):
            response["reason"] = error.reason.name
    print(json.dumps({"id": number, **response}), flush=True)


def read_stdin(loop, requests):
    """Runs in a thread, because on Windows asyncio cannot read an inherited pipe."""
    with contextlib.suppress(RuntimeError):  # the loop has ended
        while data := os.read(sys.stdin.fileno(), 65536):
            loop.call_soon_threadsafe(requests.feed_data, data)
        loop.call_soon_threadsafe(requests.feed_eof)


async def serve():
    tasks, requests = set(), asyncio.StreamReader(limit=1 << 24)
    threading.Thread(target=read_stdin, args=(asyncio.get_running_loop(), requests), daemon=True).start()
    async for line in requests:
        tasks.add(task := asyncio.create_task(respond(json.loads(line))))
        task.add_done_callback(tasks.discard)


async def main():
    serving = asyncio.create_task(serve())
    serving.add_done_callback(lambda _: exiting.set())
    await exiting.wait()
    for block in blocks.values():
        block.jobs.put_nowait(None)
    for work in loops.values():
        work.endings.put_nowait(False)


asyncio.run(main())
