// SPDX-License-Identifier: Apache-2.0
//
// Combines the responses of a Redlock's servers to one request into one result. Each response is
// called a vote. These functions are pure: sending and timeouts are the callers' job.
//
// A hold counts only if a quorum has it. Any two quorums overlap, so every quorum's responses show
// the holder, and of two conflicting acquires one fails.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "src/store/redlock/member.h"

namespace holdfast::redlock {

constexpr size_t QuorumOf(size_t servers) { return servers / 2 + 1; }

// How long a renewal or a resume waits for a slow server. A server that responds within this time
// causes no lock to be lost.
inline absl::Duration SlowestResponse(absl::Duration lease) { return lease / 5; }

// The responses to one request so far.
struct Votes {
  struct Vote {
    size_t member;  // the server's index
    Result result;
    // Of an inspection: the server is in a grace period, so it may lack holds.
    bool in_grace = false;
  };
  size_t servers = 0;
  std::vector<Vote> given = {};
  bool closed = false;  // the missing responses are no longer awaited
  // Added to the short time that the others get once a quorum has responded.
  absl::Duration extra_wait = {};

  size_t quorum() const { return QuorumOf(servers); }
  // How many responses are still awaited.
  size_t open() const { return closed ? 0 : servers - given.size(); }
  // How many responses say something about the key, unlike an outage or a grace period.
  size_t meaningful() const;
  template <typename T>
  size_t count() const {
    return static_cast<size_t>(std::ranges::count_if(
        given, [](const Vote& vote) { return std::holds_alternative<T>(vote.result); }));
  }
};

// The result of any request but an acquire. Nullopt if more votes are needed.
std::optional<Result> Decide(const Op& op, const Votes& votes);

// ---- Acquires

// What a quorum must store for a hold before it is granted.
struct Agreement {
  std::string hold_id;
  int64_t token = 0;
  uint32_t count = 0;

  // Whether the server that gave this vote already stores it.
  bool IsKeptBy(const Granted& granted) const;
};

// Of an acquire's first round: more votes are needed, a quorum has granted it, or none can.
enum class Outcome { kOpen, kWon, kLost };

// Counts the first round. With kWon, `agreement` is set for the second.
Outcome Count(const AcquireOp& op, const Votes& votes, Agreement* agreement);

// For a first round that was won, and whose servers have each published their own grant to
// watchers. A watcher believes a token that a quorum has published, so that token becomes the
// agreed one. It is as safe as any other quorum's highest. Returns false while the missing votes
// can still complete such a quorum.
bool AdoptPublishedToken(const Votes& votes, Agreement* agreement);

// The grant for the engine, from the votes of the servers that store the agreement. Its times are
// those that a quorum guarantees.
Granted GrantOf(const Agreement& agreement, const Votes& votes);

// The response to an acquire that no quorum has granted. If rivals have split the votes, that is
// Busy with a retry after `pause`.
Result RefusalOf(const AcquireOp& op, const Votes& votes, absl::Duration pause);

// The failure of a request that too few servers have carried out.
StoreFailure TooFew(const Votes& votes);

}  // namespace holdfast::redlock
