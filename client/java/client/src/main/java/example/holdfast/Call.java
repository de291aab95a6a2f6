// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import holdfast.v1.Requests.ReleaseRequest;
import holdfast.v1.Session.Feed;
import holdfast.v1.Session.LostAck;
import holdfast.v1.Session.SessionCommand;
import java.util.concurrent.CompletableFuture;

/** A command that awaits its reply. Guarded by the session's monitor. */
final class Call {
  enum Kind { ACQUIRE, RELEASE, LOST_ACK, FEED }

  final Kind kind;
  final LockRequest request; // of an acquire
  final long wait;
  final Hold hold; // of the other kinds
  /** Can complete under the monitor, so user code must not depend on it. Done early if the caller gave up. */
  final CompletableFuture<HeldLock> result = new CompletableFuture<>();
  long outageLimit = BootClock.FOREVER; // how long an acquire waits for a daemon to resume the session
  String newOwner = ""; // of an acquire whose request names none; if empty, the daemon generates it
  volatile boolean newOwnerSent; // by this call or an earlier attempt
  boolean undo; // of a release
  boolean background; // a release that only closing the client waits for
  String commandId = "";
  long requestId; // zero until sent
  long begun;
  long begunRunning; // the same moment by the clock of timeouts
  long sent;
  boolean repeated;
  int reissues;
  boolean parked; // waits in the client's queue
  boolean probing; // tries once, and is parked if the key is busy
  boolean admitted; // counts as a waiter at the daemon

  Call(LockRequest request, long wait) {
    this.kind = Kind.ACQUIRE;
    this.request = request;
    this.wait = wait;
    this.hold = null;
  }

  Call(Kind kind, Hold hold) {
    this.kind = kind;
    this.request = null;
    this.wait = 0;
    this.hold = hold;
  }

  boolean isAcquire() {
    return kind == Kind.ACQUIRE;
  }

  /** Whether the key would stay locked for nobody if the session ended without this call's reply. */
  boolean risksMinHold() {
    return undo || (isAcquire() && requestId != 0 && Wire.nanos(request.terms().getMinHold()) > 0);
  }

  SessionCommand.Builder command(long now) {
    return switch (kind) {
      case ACQUIRE -> acquire(now);
      case RELEASE -> SessionCommand.newBuilder().setRelease(ReleaseRequest.newBuilder()
          .setNamespace(hold.grant.getNamespace())
          .setKey(hold.grant.getKey())
          .setOwner(hold.grant.getOwner())
          .setHoldId(hold.grant.getHoldId())
          .setNested(!hold.locks.isEmpty())
          .setUndo(undo)
          .setCommandId(commandId));
      case LOST_ACK -> SessionCommand.newBuilder().setLostAck(LostAck.newBuilder().setHoldId(hold.grant.getHoldId()));
      case FEED -> SessionCommand.newBuilder().setFeed(Feed.newBuilder().setHoldId(hold.grant.getHoldId()));
    };
  }

  private SessionCommand.Builder acquire(long now) {
    // A cancel does not undo a grant whose reply was lost, so an abandoned acquire asks for it again.
    boolean triesOnce = probing || result.isDone();
    SessionCommand.Builder command = (newOwner.isEmpty() ? request : request.withOwner(newOwner))
        .command(commandId, triesOnce ? 0 : Math.max(wait - (now - begun), 0), repeated ? now - begun : 0);
    if (!newOwner.isEmpty() && command.hasAcquire()) {
      command.getAcquireBuilder().setNewOwner(!newOwnerSent);
      newOwnerSent = true;
    }
    return command;
  }
}
