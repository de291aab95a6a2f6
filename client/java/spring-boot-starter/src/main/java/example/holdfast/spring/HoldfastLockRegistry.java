// SPDX-License-Identifier: Apache-2.0

package example.holdfast.spring;

import example.holdfast.FencedLock;
import example.holdfast.HoldfastClient;
import example.holdfast.InvalidArgumentException;
import example.holdfast.LockOptions;
import java.time.Duration;
import java.util.Objects;
import java.util.UUID;
import org.springframework.integration.support.locks.LockRegistry;

/**
 * Spring Integration's {@link LockRegistry}. Its locks are reentrant and renewed automatically, and closing the client
 * does not free them. It keeps nothing for a key that is not locked, so there is nothing to expire.
 */
public final class HoldfastLockRegistry implements LockRegistry {
  private final HoldfastClient client;
  private final String prefix;
  private final LockOptions options;

  /**
   * Uses each lock key as it is, in the client's namespace. The caller closes the client. A {@code Lock} cannot stop
   * its holder, so the locks have no max hold, and a reconnect grace of 30 s to survive a daemon crash.
   */
  public HoldfastLockRegistry(HoldfastClient client) {
    this(client, "", LockOptions.defaults().withMaxHold(Duration.ZERO).withReconnectGrace(Duration.ofSeconds(30)));
  }

  /** With a prefix for the keys, and options that replace those of the other constructor. */
  public HoldfastLockRegistry(HoldfastClient client, String prefix, LockOptions options) {
    this.client = Objects.requireNonNull(client, "client");
    this.prefix = Objects.requireNonNull(prefix, "prefix");
    this.options = Objects.requireNonNull(options, "options");
  }

  /**
   * Returns the lock of a string, number, UUID or enum constant.
   *
   * @throws InvalidArgumentException for another type, whose text may differ between processes
   */
  @Override
  public FencedLock obtain(Object lockKey) {
    Objects.requireNonNull(lockKey, "lockKey");
    if (lockKey instanceof Enum<?> constant) {
      return client.asFencedLock(prefix + constant.name(), options);
    }
    if (lockKey instanceof CharSequence || lockKey instanceof Number || lockKey instanceof UUID) {
      return client.asFencedLock(prefix + lockKey, options);
    }
    throw new InvalidArgumentException(
        "a lock key must be a string, number, UUID or enum constant, not a " + lockKey.getClass().getName());
  }
}
