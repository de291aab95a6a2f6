# SPDX-License-Identifier: Apache-2.0
"""Tells nested work, which may reenter a lock, from unrelated work on the same thread."""

import asyncio
import contextvars
import sys
import weakref
from types import FrameType

from . import _host

# A context also lists the chains that it inherited, because asgiref copies a child's values back into its parent.
_chains = contextvars.ContextVar["tuple[weakref.ref[Chain], ...]"]("holdfast.chains", default=())
_probe = contextvars.ContextVar[None]("holdfast.probe")
_MAX_INHERITED = 15


def current_holder() -> object:
    """The task, or else the job of a `ThreadPoolExecutor`, or else the thread.

    A strong reference would keep a task's or job's result alive, whose finalizer may be what releases the lock.
    """
    if (loop := asyncio._get_running_loop()) and (task := asyncio.current_task(loop)):
        return weakref.ref(task)
    # Unlike asyncio.to_thread and anyio, this pool runs all jobs of a thread in one context.
    if pool := sys.modules.get("concurrent.futures.thread"):
        frame: FrameType | None = sys._getframe()
        module = vars(pool)
        while frame:
            if frame.f_globals is module and frame.f_code.co_qualname == "_WorkItem.run":
                return weakref.ref(frame.f_locals.get("self") or pool)
            frame = frame.f_back
    return _host.thread_id()


def start_afresh() -> None:
    """Makes what follows in this context unrelated to the locks that it has acquired so far."""
    _chains.set(())


class CallSite:
    """The application's call of the library. It does not keep the frame, whose locals may release the lock."""

    def __init__(self) -> None:
        frame = sys._getframe()
        while frame.f_back and str(frame.f_globals.get("__name__")).startswith("holdfast."):
            frame = frame.f_back
        self._frame_id, self._code, self._instruction = id(frame), frame.f_code, frame.f_lasti

    def __str__(self) -> str:
        return f"{self._code.co_qualname} in {self._code.co_filename}"

    def is_running(self) -> bool:
        """Whether the function that made the call is among the present callers.

        A later run of the function often gets the same frame id. It is told apart by making the same call again.
        """
        frame: FrameType | None = sys._getframe()
        while frame and not (id(frame) == self._frame_id and frame.f_code is self._code):
            frame = frame.f_back
        return frame is not None and frame.f_lasti != self._instruction


class Chain:
    """One holder in one `contextvars` context. Its locks keep it alive; the context does not."""

    def __init__(self, holder: object) -> None:
        self._holder = holder
        self._green_thread = _host.green_thread()
        self._token = _probe.set(None)

    @classmethod
    def current(cls) -> Chain:
        holder = current_holder()
        live = [chain for reference in _chains.get() if (chain := reference())]
        for chain in live:
            if chain._holder == holder and chain._in_own_context():
                return chain
        chain = cls(holder)
        _chains.set(tuple(map(weakref.ref, [*live[:_MAX_INHERITED], chain])))
        return chain

    def runs_here(self) -> bool:
        """Whether the caller is the chain's thread, task or green thread, in whatever context.

        Another greenlet counts if it has the chain's context: it only bridges a nested call, as SQLAlchemy's does.
        """
        if self._holder != current_holder():
            return False
        return _host.green_thread() in (None, self._green_thread) or self._in_own_context()

    def _in_own_context(self) -> bool:
        """A copy of a context has the same values, but only the original accepts its tokens, each once."""
        token, self._token = self._token, _probe.set(None)
        try:
            _probe.reset(token)
        except ValueError:
            self._token = token
            return False
        return True
