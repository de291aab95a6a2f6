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
  String commandId = "";
  long requestId; // zero until sent
  long begun;
  long sent;
  boolean repeated;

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

  SessionCommand.Builder command(long now) {
    return switch (kind) {
      case ACQUIRE -> request.command(commandId, Math.max(wait - (now - begun), 0), repeated ? now - begun : 0);
      case RELEASE -> SessionCommand.newBuilder().setRelease(ReleaseRequest.newBuilder()
          .setNamespace(hold.grant.getNamespace())
          .setKey(hold.grant.getKey())
          .setOwner(hold.grant.getOwner())
          .setHoldId(hold.grant.getHoldId())
          .setNested(!hold.locks.isEmpty())
          .setCommandId(commandId));
      case LOST_ACK -> SessionCommand.newBuilder().setLostAck(LostAck.newBuilder().setHoldId(hold.grant.getHoldId()));
      case FEED -> SessionCommand.newBuilder().setFeed(Feed.newBuilder().setHoldId(hold.grant.getHoldId()));
    };
  }
}
