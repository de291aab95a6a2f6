// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;

/**
 * The releases of a session that the JVM's exit waits for, within the limits of a close. Their callers may have
 * returned long ago, as after a reply that the store was unreachable. Guarded by the session's monitor.
 */
final class ExitReleases {
  private static final class Pending {
    final Call release;
    final CompletableFuture<Void> done = new CompletableFuture<>();
    long giveUpAt;
    boolean metImpairment;
    long moveBy;

    Pending(Call release, long giveUpAt) {
      this.release = release;
      this.giveUpAt = giveUpAt;
    }
  }

  private final List<Pending> pending = new ArrayList<>();
  private final HoldTable holds;
  private final RunningClock clock;
  private final long connectTimeout;

  ExitReleases(HoldTable holds, RunningClock clock, long connectTimeout) {
    this.holds = holds;
    this.clock = clock;
    this.connectTimeout = connectTimeout;
  }

  /** Completes, possibly under the session's monitor, when each release is delivered or given up with a warning. */
  CompletableFuture<Void> await(List<Call> releases) {
    List<Pending> added = releases.stream()
        .filter(release -> release.hold.locks.isEmpty())
        .map(release -> new Pending(release, clock.now() + connectTimeout))
        .toList();
    pending.addAll(added);
    // The last resort, because no limit is checked if the I/O thread has stopped.
    long limit = Math.max(connectTimeout, CallTable.RESPONSE_TIMEOUT) + 2 * ClientSession.MOVE_TIMEOUT;
    return CompletableFuture.allOf(added.stream().map(each -> each.done).toArray(CompletableFuture[]::new))
        .completeOnTimeout(null, limit, TimeUnit.NANOSECONDS);
  }

  /** Ends the waits that are over. With {@code impaired}, the session is at a daemon that has lost its store. */
  void check(boolean impaired) {
    pending.removeIf(each -> {
      long now = clock.now();
      if (impaired && !each.metImpairment) {
        // A daemon can take seconds to notice that its store is silent, so the time for a move counts from here.
        each.metImpairment = true;
        each.moveBy = now + ClientSession.MOVE_TIMEOUT;
        each.giveUpAt = Math.max(each.giveUpAt, each.moveBy);
      }
      boolean hasOwnLimit = each.release.background && !each.release.result.isDone();
      boolean over = !isOwed(each) || (!hasOwnLimit && now >= (impaired ? each.moveBy : each.giveUpAt));
      if (over) {
        finish(each);
      }
      return over;
    });
  }

  /** Ends all waits, before the session drops its holds. A close delivers the releases itself, and needs no warning. */
  void giveUp(boolean warns) {
    pending.forEach(warns ? this::finish : each -> each.done.complete(null));
    pending.clear();
  }

  private boolean isOwed(Pending each) {
    Hold hold = each.release.hold;
    return holds.get(hold.grant.getHoldId()) == hold && hold.locks.isEmpty() && !hold.isLost();
  }

  private void finish(Pending each) {
    if (isOwed(each)) {
      Log.warnAtExit("No daemon confirmed the release of '" + each.release.hold.grant.getKey()
          + "' before the exit. The key may stay locked until its lease ends.").thenRun(() -> each.done.complete(null));
    } else {
      each.done.complete(null);
    }
  }
}
