// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;

/** Advice that a client logs once, so that a limit or a mistake is no surprise. Thread-safe. */
final class Warnings {
  private static final String ADVICE = " Use LockOptions.withMaxHold for longer work; zero means no limit.";

  private final Set<String> given = ConcurrentHashMap.newKeySet();

  void longLease(String key) {
    once("Lock '%s' has a lease above the daemon's default max hold, which ends it sooner." + ADVICE, key);
  }

  void nearMaxHold(String key) {
    once("Lock '%s' has used four fifths of the daemon's default max hold, which will end it." + ADVICE, key);
  }

  void indirectWithoutTtl() {
    once("A TTL of zero keeps keys through a long stall only on a direct connection, and this one is not direct.");
  }

  void tooManyHolds() {
    once("A session holds over 4,096 keys, so a broken connection or a daemon restart now loses all its locks. "
        + "Spread them over several clients.");
  }

  void openTransaction(String key) {
    once("Lock '%s' was released inside an open transaction, so its next holder can read the data from before the "
        + "commit. Acquire it outside the transaction, or use acquireForTransaction.", key);
  }

  void unfinishedWork(String key) {
    once("The work under lock '%s' returned a future or publisher that has not completed, and goes on without the "
        + "lock. Use withLockAsync.", key);
  }

  void staleReentry(String key, CallSite site) {
    once("This thread reentered lock '%s', which an earlier call of %s acquired and did not release. If the two are "
        + "unrelated, both now run under the lock: use LockOptions.withoutReentry.", key, site.frame());
  }

  private void once(String format, Object... arguments) {
    if (given.add(format)) {
      Log.warn(format.formatted(arguments));
    }
  }
}
