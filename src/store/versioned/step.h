// SPDX-License-Identifier: Apache-2.0
//
// One step on one key: requests are carried out on what is known of the key, by the rules of the
// lock table. Nothing of it is true before the service has taken the state that comes out, or has
// confirmed the one that went in.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "absl/types/span.h"
#include "src/base/clock.h"
#include "src/base/store_types.h"
#include "src/store/table/lock_table.h"
#include "src/store/versioned/state_codec.h"

namespace holdfast::versioned {

struct Asked {
  StoreRequest request;   // id 0: the store's own, which nobody is answered
  bool followed = false;  // the next is to be in the same step (FollowsRelease)
  bool pinned = false;    // for the report of an InspectOp
};

struct Step {
  KeyState state;
  std::vector<StoreReply> replies;  // in the order of those requests that have one
  std::vector<table::LockTable::Freed> freed;
  std::vector<KeyNews> news;
  bool new_tokens = false;  // it has to be written, whatever comes out
};

struct StepView {
  BootTime now;
  const Moments& moments;  // of the state that goes in
  bool told = false;       // somebody watches
  bool no_lock = false;    // what is stored is none
  BootTime grace_until = {};
  absl::Duration pinned_for = {};  // see LockTable::SetPinned
  std::function<bool(const table::Standing& entry)> lives;
};

Step CarryOut(const KeyName& name, const KeyState& before, absl::Span<const Asked> requests,
              const StepView& view);

// The write had that revision: puts it into the tokens that were answered.
void SetTokens(StoreReply& reply, int64_t revision);

}  // namespace holdfast::versioned
