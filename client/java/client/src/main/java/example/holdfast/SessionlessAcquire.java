// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import holdfast.v1.LockServiceGrpc;
import holdfast.v1.Requests.AcquireRequest;
import holdfast.v1.Requests.AcquireResponse;
import holdfast.v1.Session.SessionReply;
import holdfast.v1.Types.ErrorReason;
import holdfast.v1.Types.Grant;
import java.util.List;
import java.util.Objects;
import java.util.UUID;

/** One sessionless acquire over all its attempts. */
final class SessionlessAcquire {
  private final UnaryCalls unary;
  private final LockRequest request;
  private final long wait;
  private final long start = System.nanoTime();
  private String commandId = UUID.randomUUID().toString();
  private String owner = UUID.randomUUID().toString(); // without it, another daemon would not recognize a repeat
  private boolean unanswered; // the command may have been granted

  SessionlessAcquire(UnaryCalls unary, String key, LockOptions options) {
    AcquireRequest terms = Objects.requireNonNull(options, "options").template;
    if (!terms.getOwner().isEmpty()
        || Wire.nanos(terms.getMinHold()) > 0
        || Wire.nanos(terms.getFeed()) > 0
        || options.reconnectGrace > 0) {
      throw new InvalidArgumentException(
          "withOwner, withMinHold, withHeartbeat and withReconnectGrace do not apply to a sessionless lock");
    }
    this.unary = unary;
    request = unary.dialer.settings.request(List.of(LockRequest.checkKey(key)), options, false);
    wait = options.waitNanos;
  }

  SessionlessLock run() throws InterruptedException {
    try (UnaryCalls.Exchange exchange = unary.open()) {
      exchange.awaitReleases(request.keys());
      try {
        return exchange.retry(wait, () -> await(exchange));
      } catch (InterruptedException | RuntimeException e) {
        if (unanswered) {
          UnaryCalls.Exchange cleanUp = unary.openCleanUp();
          unary.dialer.settings.executor().execute(() -> undo(cleanUp));
        }
        throw e;
      }
    }
  }

  /** Waits at the current daemon, and returns a lock that is held. */
  private SessionlessLock await(UnaryCalls.Exchange exchange) throws InterruptedException {
    while (true) {
      long remaining = Math.max(wait - (System.nanoTime() - start), 0);
      try {
        SessionlessLock lock = send(exchange, Math.min(remaining, LockRequest.MAX_WAIT));
        if (lock.isHeld()) {
          return lock;
        }
        unanswered = true; // until the release below has ended
        releaseExpired(lock, exchange);
      } catch (LockBusyException e) {
        if (remaining > LockRequest.MAX_WAIT) {
          continue;
        }
        throw e;
      } catch (HoldfastException e) {
        boolean forgotten = e.error.getReason() == ErrorReason.ERROR_REASON_COMMAND_FORGOTTEN;
        if (!forgotten && !Wire.holdIsGone(e.error)) {
          throw e;
        }
      }
      commandId = UUID.randomUUID().toString();
      owner = UUID.randomUUID().toString();
      unanswered = false;
      throw new UnavailableException("the grant expired before it arrived");
    }
  }

  /** A failure must not repeat the command: it would return a hold that the release can still end. */
  private static void releaseExpired(SessionlessLock lock, UnaryCalls.Exchange exchange) throws InterruptedException {
    try {
      lock.release(exchange);
    } catch (HoldfastException e) {
      // The hold has ended, or ends with its lease.
    }
  }

  private SessionlessLock send(UnaryCalls.Exchange exchange, long remaining) throws InterruptedException {
    AcquireRequest command = request.command(commandId, remaining, 0).getAcquireBuilder().setOwner(owner).build();
    AcquireResponse response;
    try {
      response = exchange.onceWaiting(LockServiceGrpc.getAcquireMethod(), command, remaining);
    } catch (InterruptedException | RuntimeException e) {
      boolean refused = e instanceof HoldfastException failure && failure.refusal;
      unanswered |= exchange.sent && !refused;
      throw e;
    }
    if (!response.hasGrant()) {
      throw request.busy(SessionReply.newBuilder().setAcquire(response).build());
    }
    Grant grant = response.getGrant();
    HoldName name = new HoldName(
        grant.getFencingToken(), grant.getNamespace(), grant.getKey(), grant.getOwner(), grant.getHoldId());
    return new SessionlessLock(unary, name, new HoldValidity(exchange.sentAt, exchange.sentAt, grant).until());
  }

  /** Fetches a grant whose response was lost, and releases it. */
  private void undo(UnaryCalls.Exchange exchange) {
    try (exchange) {
      exchange.retry(0, () -> send(exchange, 0)).release(exchange);
    } catch (HoldfastException | IllegalStateException e) {
      // There was no grant, or it ends with its lease.
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }
}
