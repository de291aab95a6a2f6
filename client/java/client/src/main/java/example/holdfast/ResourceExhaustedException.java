// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import java.time.Duration;
import java.util.Optional;

/** A limit or quota was reached. */
public final class ResourceExhaustedException extends HoldfastException {
  private static final long serialVersionUID = 1L;
  private final Duration retryAfter;

  public ResourceExhaustedException(String message, Duration retryAfter) {
    super(message);
    this.retryAfter = retryAfter;
  }

  /** When to try again, if the daemon knows. */
  public Optional<Duration> retryAfter() {
    return Optional.ofNullable(retryAfter);
  }
}
