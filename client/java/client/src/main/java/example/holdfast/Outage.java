// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

/** The failed attempts of one operation that goes from candidate to candidate. Not thread-safe. */
final class Outage {
  private final Dialer dialer;
  private UnavailableException cause;
  private int failures;
  private int lastRefusal; // the number of the last failure that a daemon explained, or zero

  Outage(Dialer dialer) {
    this.dialer = dialer;
  }

  /** Returns how many times all candidates have been tried. */
  int add(UnavailableException failure) {
    int candidates = dialer.candidates.count();
    failures++;
    if (failure.refusal) {
      lastRefusal = failures;
    }
    if (lastRefusal == 0 || lastRefusal == failures || failures - lastRefusal >= candidates) {
      cause = failure;
    }
    return failures / candidates;
  }

  /** A daemon's refusal in the last round says more than another's absence. */
  UnavailableException cause() {
    return cause;
  }
}
