// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import holdfast.v1.Types.Mode;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;

/**
 * A held lock on one or more keys. Thread-safe; any thread may release it.
 *
 * <p>Close it even if it was lost: that lets the next owner start before the lease ends.
 */
public class HeldLock implements AutoCloseable {
  final List<Hold> holds = new ArrayList<>(1); // complete before the lock is published
  final LockRequest request;
  /** Completes when the release begins. */
  final CompletableFuture<Void> released = new CompletableFuture<>();
  /** Completes, possibly under the session's monitor, when the lock is lost and the session has forgotten it. */
  final CompletableFuture<Void> expired = new CompletableFuture<>();
  /** Set when the client is closed while the session goes on. Guarded by the session's monitor. */
  boolean revoked;
  /** The keys whose grant the daemon counted as a reentry. Complete before the lock is published. */
  final List<String> reentered = new ArrayList<>(0);
  /** A {@link LockView} took it. Used by the thread that did. */
  boolean viewed;
  /** The thread of the blocking call that took it, or null. */
  volatile Thread acquirer;
  /** Of a plain, reentrant acquire, or null. Used by the thread that made it. */
  CallSite site;
  /** Only the end of its transaction releases it. */
  volatile boolean transactional;
  private final ClientSession session;
  private final Executor executor;
  private final CompletableFuture<LockLostException> lost = new CompletableFuture<>();

  HeldLock(ClientSession session, LockRequest request, Executor executor) {
    this.session = session;
    this.request = request;
    this.executor = executor;
  }

  public List<String> keys() {
    return request.keys();
  }

  /**
   * The fencing token of the first key. The protected resource should reject a token smaller than the largest it has
   * seen. A semaphore's token is only an identifier.
   */
  public long token() {
    return holds.get(0).grant.getFencingToken();
  }

  /** The fencing tokens in the order of the keys. */
  public List<Long> tokens() {
    return holds.stream().map(hold -> hold.grant.getFencingToken()).toList();
  }

  /** The secret with which another task or service can reenter the lock; see {@link LockOptions#withOwner}. */
  public String owner() {
    return holds.get(0).grant.getOwner();
  }

  /** Reads the clock and does no I/O, so it is right even just after a pause of the process. */
  public boolean isHeld() {
    return loss() == null && !released.isDone();
  }

  /**
   * Checks the lock as {@link #isHeld} does.
   *
   * @throws LockLostException if it was lost
   * @throws IllegalStateException if it was released
   */
  public void ensureHeld() {
    LockLostException loss = loss();
    if (released.isDone()) {
      throw new IllegalStateException(this + " was released");
    }
    if (loss != null) {
      throw loss;
    }
  }

  /** Completes when the lock is lost, and never if it is released first. */
  public CompletableFuture<LockLostException> whenLost() {
    return lost.isDone() ? lost.copy() : lost.thenApplyAsync(loss -> loss, executor);
  }

  /** Reports progress on a lock acquired with {@link LockOptions#withHeartbeat}. Throws as {@link #ensureHeld}. */
  public void heartbeat() {
    ensureHeld();
    Futures.join(session.feed(this));
    ensureHeld();
  }

  /**
   * Releases the lock, also in an interrupted thread. Further calls do nothing. An outage does not fail it: after at
   * most 10 s it returns, and the release continues in the background.
   *
   * @throws LockLostException if it was lost before
   */
  @Override
  public void close() {
    Futures.join(startRelease());
  }

  /** The non-blocking form of {@link #close}. */
  public CompletableFuture<Void> releaseAsync() {
    return startRelease().whenCompleteAsync((result, failure) -> { }, executor).thenApply(result -> null);
  }

  @Override
  public String toString() {
    return "lock " + keys() + " with token " + token();
  }

  CompletableFuture<?> startRelease() {
    if (transactional || !released.complete(null)) {
      return CompletableFuture.completedFuture(null);
    }
    CompletableFuture<?> release = session.release(this, false);
    if (SpringTransactions.mayWrite() && request.terms().getMode() != Mode.MODE_PERMIT) {
      String freed = session.unsharedKey(this);
      if (freed != null) {
        SpringTransactions.EarlyRelease.register(session.warnings(), freed);
      }
    }
    return release;
  }

  /** For a lost lock. A later {@link #close} still reports the loss. */
  void releaseWhenExpired() {
    session.releaseWhenExpired(this);
  }

  /** Releases a lock that its caller never received. */
  void discard() {
    if (released.complete(null)) {
      session.release(this, true);
    }
  }

  /** Completes, possibly under the session's monitor, when the lock is lost or its release begins. */
  CompletableFuture<?> whenEnded() {
    return CompletableFuture.anyOf(lost, released);
  }

  LockLostException loss() {
    return session.lossOf(this);
  }

  void notifyLoss(LockLostException loss) {
    if (lost.complete(loss)) {
      Log.warn(loss.getMessage());
    }
  }
}
