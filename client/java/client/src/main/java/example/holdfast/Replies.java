// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import holdfast.v1.Session.SessionReply;
import holdfast.v1.Types;
import holdfast.v1.Types.ErrorReason;
import holdfast.v1.Types.Grant;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Executor;

/** Turns a session's replies into holds, and into the results of its calls. Used by the I/O thread. */
final class Replies {
  private final ClientSession session;
  private final CallTable calls;
  private final HoldTable holds;
  private final Executor executor;
  private final List<Runnable> completions = new ArrayList<>();

  Replies(ClientSession session, CallTable calls, HoldTable holds, Executor executor) {
    this.session = session;
    this.calls = calls;
    this.holds = holds;
    this.executor = executor;
  }

  /**
   * Only this method runs without the session's monitor. Callers woken under it would queue up on it, and then send
   * their next commands one by one.
   */
  void wakeCallers() {
    completions.forEach(Runnable::run);
    completions.clear();
  }

  void onOpened() {
    for (Call release : calls.releases()) {
      if (release.hold.isLost()) {
        completions.add(() -> release.result.complete(null)); // it began while the hold was valid
      }
    }
  }

  /** With {@code leaving}, the session has asked to detach. */
  void apply(SessionReply reply, boolean leaving, long now) {
    if (leaving && reply.getError().getReason() == ErrorReason.ERROR_REASON_DRAINING) {
      return; // the resume repeats the command
    }
    boolean forgotten = reply.getError().getReason() == ErrorReason.ERROR_REASON_COMMAND_FORGOTTEN;
    if (forgotten && calls.reissue(reply.getRequestId())) {
      return;
    }
    Call call = calls.take(reply.getRequestId());
    if (call == null) {
      return;
    }
    HoldfastException failure = reply.hasError() ? onRefused(call, reply.getError(), now) : null;
    if (failure != null) {
      // Not under the monitor: a refused acquire may be repeated at once, which takes the pool's monitors.
      completions.add(() -> call.result.completeExceptionally(failure));
    } else if (!call.isAcquire()) {
      completions.add(() -> call.result.complete(null));
    } else if (reply.getAcquire().hasGrant()) {
      onGranted(call, List.of(reply.getAcquire().getGrant()), now);
    } else if (reply.getAcquireAll().getGrantsCount() > 0) {
      onGranted(call, reply.getAcquireAll().getGrantsList(), now);
    } else if (call.probing && !call.result.isDone()) {
      calls.park(call);
      session.tickBy(call.begun + call.wait, now);
    } else {
      call.result.completeExceptionally(call.request.busy(reply));
    }
    if (call.kind == Call.Kind.RELEASE && Wire.missedStore(reply.getError()) && call.hold.locks.isEmpty()) {
      calls.retain(call);
    } else {
      holds.answered(call);
    }
  }

  private void onGranted(Call call, List<Grant> grants, long now) {
    HeldLock lock = new HeldLock(session, call.request, executor);
    for (Grant grant : grants) {
      Hold hold = holds.add(grant, call.request.terms(), call.sent, now);
      hold.locks.add(lock);
      lock.holds.add(hold);
      if (grant.getHoldCount() > 1) {
        lock.reentered.add(grant.getKey());
      }
      session.onGranted(hold, now);
    }
    LockLostException loss = holds.lossOf(lock, now);
    if (loss != null) {
      call.result.completeExceptionally(loss);
    }
    if (call.result.isDone()) {
      lock.discard(); // it arrived expired, or crossed the cancel
      return;
    }
    completions.add(() -> {
      if (!call.result.complete(lock)) {
        lock.discard();
      }
    });
  }

  /** Returns what an error reply means to the caller, which may be nothing. */
  private HoldfastException onRefused(Call call, Types.Error error, long now) {
    if (Wire.endsSession(error) || error.getReason() == ErrorReason.ERROR_REASON_DRAINING) {
      session.retire();
    }
    HoldfastException failure = Wire.exception(error);
    boolean endedMeanwhile = call.repeated && Wire.holdIsGone(error);
    if (call.isAcquire()) {
      return endedMeanwhile ? new UnavailableException("the grant expired during a reconnect") : failure;
    }
    if (call.kind == Call.Kind.RELEASE) {
      if (failure instanceof UnavailableException || Wire.missedStore(error)) {
        return null; // the daemon retries it
      }
      holds.acknowledge(call.hold, now); // drops whatever count the daemon still has
      if (endedMeanwhile || error.getReason() == ErrorReason.ERROR_REASON_COMMAND_FORGOTTEN) {
        return null; // the first attempt released it
      }
    }
    if (Wire.holdIsGone(error)) {
      call.hold.lose(LossReason.STORE_LOST_IT, error.getMessage());
      return call.hold.loss();
    }
    return failure;
  }
}
