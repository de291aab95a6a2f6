// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import holdfast.v1.LockServiceGrpc;
import holdfast.v1.Requests.ReleaseRequest;
import holdfast.v1.Requests.RenewRequest;
import holdfast.v1.Requests.RenewResponse;
import holdfast.v1.Types.ErrorReason;
import java.time.Duration;
import java.util.UUID;

/**
 * A lock that outlives its client and its process. Only {@link #renew} renews it, and it ends with {@link #release},
 * its lease or its max hold. Thread-safe.
 */
public class SessionlessLock {
  private static final long MIN_RENEWAL_LIMIT = Duration.ofMillis(250).toNanos();
  private static final long BLIND_RENEWAL_LIMIT = Duration.ofSeconds(1).toNanos(); // if the lease's end is unknown

  private final UnaryCalls unary;
  private final HoldName name;
  // Guarded by this.
  private long validUntil;
  private String loss; // the daemon's message; it is final
  private String releaseId; // set when the first release begins
  private boolean heldAtRelease;
  private boolean releaseSent;
  private boolean released;

  SessionlessLock(UnaryCalls unary, HoldName name, long validUntil) {
    this.unary = unary;
    this.name = name;
    this.validUntil = validUntil;
  }

  public String key() {
    return name.key();
  }

  /** The fencing token; see {@link HeldLock#token}. */
  public long token() {
    return name.token();
  }

  /** The text for {@link HoldfastClient#restore}. It is a secret: whoever has it can renew and release the lock. */
  public String serialize() {
    return name.serialize();
  }

  /** Whether this object's grant or last renewal is still valid. It does not know what other processes have done. */
  public synchronized boolean isHeld() {
    return releaseId == null && loss == null && BootClock.SYSTEM.now() < validUntil;
  }

  /** Renews for the lease of the acquire; see {@link #renew(Duration)}. */
  public void renew() throws InterruptedException {
    renew(RenewRequest.newBuilder());
  }

  /**
   * Extends the lease to this long from now. It never shortens the lease or passes the max hold.
   *
   * @throws LockLostException if the lock has ended
   * @throws IllegalStateException if this object has released it
   */
  public void renew(Duration lease) throws InterruptedException {
    long nanos = LockRequest.checkLease(Wire.checkDuration("lease", lease));
    renew(RenewRequest.newBuilder().setLease(Wire.duration(nanos)));
  }

  private void renew(RenewRequest.Builder builder) throws InterruptedException {
    ensureNotEnded();
    RenewRequest request =
        builder.setNamespace(name.namespace()).setKey(key()).setOwner(name.owner()).setHoldId(name.holdId()).build();
    try (UnaryCalls.Exchange exchange = unary.open()) {
      RenewResponse renewed = exchange.retryEagerly(LockServiceGrpc.getRenewMethod(), request, firstRenewalLimit());
      synchronized (this) {
        validUntil = Math.max(validUntil, HoldValidity.until(exchange.sentAt, renewed));
      }
    } catch (HoldfastException e) {
      if (!Wire.holdIsGone(e.error)) {
        throw e;
      }
      synchronized (this) {
        loss = e.getMessage();
      }
    }
    ensureNotEnded();
  }

  /** The time for a renewal's first attempts, which leaves the rest of the validity to other daemons. */
  private synchronized long firstRenewalLimit() {
    long now = BootClock.SYSTEM.now();
    return now < validUntil ? Math.max((validUntil - now) / 3, MIN_RENEWAL_LIMIT) : BLIND_RENEWAL_LIMIT;
  }

  /**
   * Releases the lock, also in an interrupted thread. Once it has succeeded or reported the loss, further calls do
   * nothing. After another failure, call it again or let the lease end.
   *
   * @throws LockLostException if the lock had ended before
   */
  public void release() {
    boolean interrupted = Thread.interrupted();
    try {
      while (!isReleased()) {
        try (UnaryCalls.Exchange exchange = unary.open()) {
          release(exchange);
        } catch (InterruptedException e) {
          interrupted = true;
        }
      }
    } finally {
      if (interrupted) {
        Thread.currentThread().interrupt();
      }
    }
  }

  void release(UnaryCalls.Exchange exchange) throws InterruptedException {
    exchange.retry(0, () -> {
      ReleaseRequest request = beginRelease();
      try {
        exchange.once(LockServiceGrpc.getReleaseMethod(), request, CallTable.RESPONSE_TIMEOUT);
        onReleased();
      } catch (HoldfastException e) {
        onReleaseFailed(e);
      } finally {
        synchronized (this) {
          releaseSent |= exchange.sent;
        }
      }
      return null;
    });
  }

  @Override
  public String toString() {
    return "sessionless lock " + name;
  }

  private synchronized ReleaseRequest beginRelease() {
    if (releaseId == null) {
      heldAtRelease = isHeld();
      releaseId = UUID.randomUUID().toString();
      released = loss != null;
      if (released) {
        throw lost(loss);
      }
    }
    return ReleaseRequest.newBuilder()
        .setNamespace(name.namespace())
        .setKey(key())
        .setOwner(name.owner())
        .setHoldId(name.holdId())
        .setCommandId(releaseId)
        .build();
  }

  private synchronized void onReleased() {
    released = true;
  }

  private synchronized void onReleaseFailed(HoldfastException failure) {
    if (failure.error.getReason() == ErrorReason.ERROR_REASON_COMMAND_FORGOTTEN) {
      releaseId = UUID.randomUUID().toString(); // the release may not have run; if it has, the next finds the hold gone
      throw new UnavailableException(failure.getMessage());
    }
    if (!Wire.holdIsGone(failure.error)) {
      throw failure;
    }
    released = true;
    // An earlier attempt may have ended the hold. If it was valid then, nothing else had.
    if (!heldAtRelease || !releaseSent) {
      throw lost(failure.getMessage());
    }
  }

  private synchronized boolean isReleased() {
    return released;
  }

  private synchronized void ensureNotEnded() {
    if (releaseId != null) {
      throw new IllegalStateException(this + " was released");
    }
    if (loss != null) {
      throw lost(loss);
    }
  }

  private LockLostException lost(String detail) {
    return new LockLostException(key(), LossReason.LEASE_EXPIRED, detail);
  }
}
