// SPDX-License-Identifier: Apache-2.0
//
// What the answers of some servers mean for all of them together. Pure functions of the answers:
// who asks whom, and for how long answers are waited for, is redlock.h's business.
//
// The rule of all of them: a hold is one where a quorum has it. So whoever has it is found among
// any quorum's answers, and of two that want to take a key one fails.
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

// A server that responds within this time costs no lock.
inline absl::Duration SlowestResponse(absl::Duration lease) { return lease / 5; }

// The answers to one request so far.
struct Votes {
  struct Vote {
    size_t member;
    Result result;
    bool in_grace = false;  // of a report: the server may have lost holds
  };
  size_t servers = 0;
  std::vector<Vote> given = {};
  bool closed = false;  // whoever has not answered is not waited for
  // Added to the short time that the others get once a quorum has responded.
  absl::Duration extra_wait = {};

  size_t quorum() const { return QuorumOf(servers); }
  // Who may still say yes.
  size_t open() const { return closed ? 0 : servers - given.size(); }
  // How many responses say something about the key, unlike an outage or a grace period.
  size_t meaningful() const;
  template <typename T>
  size_t count() const {
    return static_cast<size_t>(std::ranges::count_if(
        given, [](const Vote& vote) { return std::holds_alternative<T>(vote.result); }));
  }
};

// The answer to anything but an acquire; nullopt: more votes are needed.
std::optional<Result> Decide(const Op& op, const Votes& votes);

// ---- Acquires

// What a quorum is to keep of a hold.
struct Agreement {
  std::string hold_id;
  int64_t token = 0;
  uint32_t count = 0;

  // Whether a server that answered so has it like that already.
  bool IsKeptBy(const Granted& granted) const;
};

enum class Outcome { kOpen, kWon, kLost };

// kWon: a quorum has granted it; `agreement` is what they are to agree on.
Outcome Count(const AcquireOp& op, const Votes& votes, Agreement* agreement);

// For a won vote whose servers have each published their own grant. A watcher believes a token that
// a quorum has published, so that one becomes the agreed token. It is as safe as any other quorum's
// highest. Returns false while the open votes can still complete such a quorum.
bool AdoptPublishedToken(const Votes& votes, Agreement* agreement);

// What it was granted, by those who keep the agreement: what a quorum of them grants at least.
Granted GrantOf(const Agreement& agreement, const Votes& votes);

// Why it was not. Where others tried at the same moment and nobody has a quorum, it is worth trying
// again after `pause`.
Result RefusalOf(const AcquireOp& op, const Votes& votes, absl::Duration pause);

// What one answers whom too few servers answer.
StoreFailure TooFew(const Votes& votes);

}  // namespace holdfast::redlock
