// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import java.util.List;
import java.util.Optional;

/** The places where a client looks for a daemon, in a cycle. Thread-safe. */
final class Candidates {
  /** An address, and for a host name the position of one of its IP addresses. */
  record Candidate(Endpoint endpoint, int peer) {
    // The generated methods are slow to link on first use.
    boolean isSameAs(Candidate other) {
      return endpoint == other.endpoint && peer == other.peer;
    }
  }

  private final List<Endpoint> endpoints;
  private Candidate preferred;

  Candidates(List<Endpoint> endpoints) {
    this.endpoints = endpoints;
    preferred = new Candidate(endpoints.get(0), 0);
  }

  /** A host name counts once until it has been resolved. */
  int count() {
    return endpoints.stream().mapToInt(Endpoint::peerCount).sum();
  }

  Candidate after(Candidate candidate) {
    if (candidate.peer + 1 < candidate.endpoint.peerCount()) {
      return new Candidate(candidate.endpoint, candidate.peer + 1);
    }
    return new Candidate(endpoints.get((endpoints.indexOf(candidate.endpoint) + 1) % endpoints.size()), 0);
  }

  /** The first address, if it is on this machine and has alternatives. */
  Optional<Candidate> local() {
    Endpoint first = endpoints.get(0);
    boolean local = endpoints.size() > 1 && (first.isUnix() || Endpoint.isLoopback(first.host));
    return local ? Optional.of(new Candidate(first, 0)) : Optional.empty();
  }

  /** Where a new session or call goes. */
  synchronized Candidate preferred() {
    return preferred;
  }

  synchronized void prefer(Candidate candidate) {
    preferred = candidate;
  }

  /** Prefers the next candidate, unless another connection has moved the preference already. */
  synchronized void avoid(Candidate candidate) {
    if (preferred.isSameAs(candidate)) {
      preferred = after(candidate);
    }
  }
}
