// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import holdfast.v1.Requests.AcquireRequest;
import holdfast.v1.Types.Mode;
import holdfast.v1.Types.Ordering;
import java.time.Duration;
import java.util.List;

/** How to acquire a lock. Immutable: each {@code with} method returns a copy. */
public final class LockOptions {
  private static final LockOptions DEFAULTS =
      new LockOptions(AcquireRequest.getDefaultInstance(), BootClock.FOREVER, true, 0);

  final AcquireRequest template;
  final long waitNanos;
  final boolean reentrant;
  final long reconnectGrace;
  /** The keys for which the owner comes from the thread's lock on another key, and gives no right to reenter. */
  final List<String> borrowedKeys;

  private LockOptions(AcquireRequest template, long waitNanos, boolean reentrant, long reconnectGrace) {
    this(template, waitNanos, reentrant, reconnectGrace, List.of());
  }

  private LockOptions(
      AcquireRequest template, long waitNanos, boolean reentrant, long reconnectGrace, List<String> borrowedKeys) {
    this.borrowedKeys = borrowedKeys;
    this.template = template;
    this.waitNanos = waitNanos;
    this.reentrant = reentrant;
    this.reconnectGrace = reconnectGrace;
  }

  /** An exclusive lock with an unlimited wait, the daemon's lease (30 s) and the client's max hold (3 minutes). */
  public static LockOptions defaults() {
    return DEFAULTS;
  }

  /** Gives up after this time. Zero tries once. */
  public LockOptions withWait(Duration wait) {
    return new LockOptions(template, Wire.checkDuration("wait", wait), reentrant, reconnectGrace);
  }

  /**
   * Makes a blocking call a separate owner: it waits for the thread's other locks on the key, and later calls wait
   * for it. Use it for a lock that outlives the current task of a pooled thread.
   */
  public LockOptions withoutReentry() {
    return new LockOptions(template, waitNanos, false, reconnectGrace);
  }

  /**
   * Gives this lock a longer {@link ClientBuilder#reconnectGrace} than the client's. Each value uses one session, which
   * ignores {@link ClientBuilder#releaseOnDisconnect} and has the default TTL if the client's is zero.
   */
  public LockOptions withReconnectGrace(Duration grace) {
    return new LockOptions(template, waitNanos, reentrant, Wire.checkGrace(grace));
  }

  /** Takes the read side of a read-write lock. An exclusive lock is the write side. */
  public LockOptions withShared() {
    return with(template.toBuilder().setMode(Mode.MODE_SHARED).clearLimit());
  }

  /**
   * Limits the key to this many owners. A thread is one owner however often it acquires, so prefer
   * {@link HoldfastClient#semaphore}, which counts acquires.
   */
  public LockOptions withPermits(int limit) {
    return with(template.toBuilder().setMode(Mode.MODE_PERMIT).setLimit(limit));
  }

  /** Waits in order of arrival across daemons. */
  public LockOptions withFifo() {
    return with(template.toBuilder().setOrdering(Ordering.ORDERING_FIFO));
  }

  /** Sets how long the lock outlives a dead daemon. */
  public LockOptions withLease(Duration lease) {
    return with(template.toBuilder().setLease(Wire.duration(Wire.checkDuration("lease", lease))));
  }

  /** Sets when the lock is lost despite renewals. Zero means never. */
  public LockOptions withMaxHold(Duration maxHold) {
    return with(template.toBuilder().setMaxHold(Wire.duration(Wire.checkDuration("max hold", maxHold))));
  }

  /** Keeps the key locked for this long after the grant, even if it is released sooner. */
  public LockOptions withMinHold(Duration minHold) {
    return with(template.toBuilder().setMinHold(Wire.duration(Wire.checkDuration("min hold", minHold))));
  }

  /** Loses the lock unless {@link HeldLock#heartbeat} is called at least this often. */
  public LockOptions withHeartbeat(Duration interval) {
    return with(template.toBuilder().setFeed(Wire.duration(Wire.checkDuration("heartbeat", interval))));
  }

  /** Acts as the {@link HeldLock#owner} of another lock, possibly from another process. */
  public LockOptions withOwner(String owner) {
    return with(template.toBuilder().setOwner(Wire.checkText("owner", owner, 256)));
  }

  /** Describes the holder to operators and to other clients. */
  public LockOptions withNote(String note) {
    return with(template.toBuilder().setNote(Wire.checkText("note", note, 1024)));
  }

  /** Sets the W3C trace context. The default is the current OpenTelemetry span, if there is one. */
  public LockOptions withTraceparent(String traceparent) {
    return with(template.toBuilder().setTraceparent(Wire.checkText("traceparent", traceparent, 256)));
  }

  /** Takes what is not set from a client's defaults. */
  LockOptions orElse(LockOptions defaults) {
    return template.hasMaxHold() || !defaults.template.hasMaxHold()
        ? this
        : with(template.toBuilder().setMaxHold(defaults.template.getMaxHold()));
  }

  /** Call it last: the other methods do not keep {@link #borrowedKeys}. */
  LockOptions withThreadOwner(String owner, List<String> borrowed) {
    return new LockOptions(withOwner(owner).template, waitNanos, reentrant, reconnectGrace, List.copyOf(borrowed));
  }

  private LockOptions with(AcquireRequest.Builder changed) {
    return new LockOptions(changed.build(), waitNanos, reentrant, reconnectGrace);
  }
}
