// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;

/** Advice that a client logs once, so that a limit is no surprise. Thread-safe. */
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

  private void once(String format, Object... arguments) {
    if (given.add(format)) {
      Log.warn(format.formatted(arguments));
    }
  }
}
