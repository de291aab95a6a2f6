// SPDX-License-Identifier: Apache-2.0
//
// One entry in the history of a key. HistoryEvent in proto/holdfast/v1 describes the fields.
#pragma once

#include <cstdint>
#include <optional>

#include "src/base/clock.h"
#include "src/base/key_news.h"
#include "src/base/names.h"
#include "src/base/status.h"
#include "src/engine/api/client_info.h"

namespace holdfast::engine {

struct HistoryEvent {
  // Numbers are those of HistoryEventKind.
  enum class Kind : uint8_t {
    kGranted = 1,
    kReleased = 2,
    kLost = 3,
    kAbandoned = 4,
    kNotFound = 5,
    kForceRelease = 6,
    kStoreDown = 7,
    kStoreUp = 8,
    kStoreDataLoss = 9,
    kGracePeriod = 10,
    kRefused = 11,
  };

  Kind kind = Kind::kGranted;
  LossReason reason = LossReason::kLeaseExpired;  // kLost
  BootTime at = {};
  BootTime granted = BootTime::Infinite();  // set at the end of a session's hold
  int64_t token = 0;
  KeyName name = {};  // empty: an event of the store
  SharedText owner = {};
  SharedText hold_id = {};
  SharedText note =
      {};  // as stored (stored_note.h), or the operator's reason, or the store's error
  SharedText session = {};      // kLost, kAbandoned
  SharedText actor = {};        // the client's name; kForceRelease: the principal
  ClientPtr client = nullptr;   // kLost, and events of jobs and of other daemons
  SharedText fingerprint = {};  // in place of `owner`, in events of other daemons
  std::optional<uint32_t> exit_code = std::nullopt;  // kReleased
  // kRefused has a NotAcquiredReason, or else 0 and the reason of its error.
  uint8_t not_acquired = 0;
  Reason error = Reason::kUnspecified;
  uint32_t limit = 0;  // of a permit, in a heartbeat
};

}  // namespace holdfast::engine
