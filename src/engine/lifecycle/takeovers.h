// SPDX-License-Identifier: Apache-2.0
//
// Takes over the holds that a resumed session brings and this daemon has no record of.
#pragma once

#include <cstdint>

#include "absl/status/statusor.h"
#include "src/base/large_map.h"
#include "src/engine/api/commands.h"
#include "src/engine/core/keys.h"
#include "src/engine/core/outbox.h"
#include "src/engine/holding/holds.h"
#include "src/engine/requests/grants.h"
#include "src/engine/support/turn.h"
#include "src/engine/waiting/bounds.h"

namespace holdfast::engine {

class Takeovers {
 public:
  Takeovers(Turn* turn, Outbox* outbox, Keys* keys, Holds* holds, Bounds* bounds, Grants* grants)
      : turn_(*turn),
        outbox_(*outbox),
        keys_(*keys),
        holds_(*holds),
        bounds_(*bounds),
        grants_(*grants) {}

  // Sends the takeover, or with `reclaim` restores the hold from `known.valid`, which a store does
  // only in a grace period. After an error nothing was sent, and the client may resume again.
  absl::Status Begin(const Session& session, const KnownHold& known, bool reclaim,
                     ForTakeOver asked);

  // Records the hold and returns it; null if the store does not have it. `session` is null if it no
  // longer waits for this response. The hold then gets no record: the next resume takes it over
  // again, or it expires.
  absl::StatusOr<const Hold*> Finish(ForTakeOver asked, const Session* session,
                                     const KnownHold& known, BootTime sent,
                                     const StoreReply& reply);

  // The note and age of a hold that was taken over.
  void OnDetails(const ForDetails& asked, const StoreReply& reply);

  // The session of each takeover that is at the store, by its question.
  const LargeMap<uint64_t, LocalId>& in_flight() const { return in_flight_; }

 private:
  Turn& turn_;
  Outbox& outbox_;
  Keys& keys_;
  Holds& holds_;
  Bounds& bounds_;
  Grants& grants_;
  LargeMap<uint64_t, LocalId> in_flight_;
};

}  // namespace holdfast::engine
