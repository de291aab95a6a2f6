// SPDX-License-Identifier: Apache-2.0
//
// The record of an AcquireAll that has no response yet, called a set. Its members are its keys.
// acquire_sets.h has the algorithm.
#pragma once

#include <algorithm>
#include <optional>
#include <vector>

#include "absl/time/time.h"
#include "src/base/clock.h"
#include "src/base/limits.h"
#include "src/engine/api/commands.h"
#include "src/engine/support/callers.h"
#include "src/engine/support/environment.h"

namespace holdfast::engine {

struct SetMember {
  size_t asked = 0;            // its index in the request's keys
  std::optional<Grant> grant;  // its `waited` counts from AcquireSet::received
  BootTime granted_at;         // when the store's response arrived
  uint64_t request = 0;        // the request id of its pending acquire on kSetChannel, or 0

  // Moves the grant out of `response`. False if that is no grant.
  bool TakeGrant(Response* response) {
    auto* const granted = std::get_if<Grant>(response);
    if (granted != nullptr) grant = std::move(*granted);
    return granted != nullptr;
  }
};

// Between two inputs, at least one member has a pending acquire.
struct AcquireSet {
  // The fields down to `timer_at` mean the same as in Waiter (records/waiter.h).
  LocalId id = 0;
  AcquireAll command;
  Callers callers;
  SharedText log_key;
  LocalId session = 0;
  bool owner_is_new = false;
  bool may_be_granted = false;
  bool cancelled = false;
  bool replay_only = false;
  std::vector<SharedText> replayed_holds;  // in the order of the request's keys
  bool known_forgotten = false;
  absl::Duration lease;
  absl::Duration max_hold;
  BootTime received;
  BootTime deadline;
  BootTime timer_at = BootTime::Infinite();

  SharedText command_key;          // as `log_key`, but set in a replay too
  SharedText op_id;                // shared by all its acquires
  std::vector<SetMember> members;  // sorted by key
  size_t first = 0;                // the member to wait for while nothing is held
  bool at_once = false;            // all members are tried in parallel
  bool forced = false;             // an immediate force-release has ended one of its holds
  BootTime partial_until = BootTime::Infinite();  // when an incomplete set releases what it holds

  // The error for a set whose keys the store did not grant together in time.
  static absl::Status TooSlow();

  // Stores the command, and creates the members.
  void Begin(AcquireAll asked);

  bool waits() const { return command.wait > absl::ZeroDuration(); }
  // When its timer must fire.
  BootTime due() const { return waits() ? std::min(deadline, partial_until) : partial_until; }
  bool holds_some() const {
    return std::any_of(members.begin(), members.end(),
                       [](const SetMember& member) { return member.grant.has_value(); });
  }
  bool has_pending_member() const {
    return std::any_of(members.begin(), members.end(),
                       [](const SetMember& member) { return member.request != 0; });
  }
  // The member with this pending acquire, or null.
  SetMember* Of(uint64_t request) {
    const auto it = std::ranges::find(members, request, &SetMember::request);
    return it == members.end() ? nullptr : &*it;
  }
  // Whether it has that hold of the key, or any hold of it if `hold_id` is empty.
  bool Holds(const KeyName& name, absl::string_view hold_id) const {
    return std::any_of(members.begin(), members.end(), [&](const SetMember& member) {
      return member.grant.has_value() && member.grant->name == name &&
             (hold_id.empty() || member.grant->hold_id == hold_id);
    });
  }
  // When the request for a member's grant went to the store.
  BootTime SentOf(const Grant& grant) const { return received + grant.waited; }

  // The member to acquire next, or nothing if all are held.
  std::optional<size_t> Next() const {
    if (!holds_some()) return first;
    for (size_t i = 0; i < members.size(); ++i) {
      if (!members[i].grant.has_value()) return i;
    }
    return std::nullopt;
  }
  // Whether the set may wait for this member, because it holds no key that sorts after it.
  bool MayWaitFor(size_t member) const {
    return std::none_of(members.begin() + static_cast<std::ptrdiff_t>(member), members.end(),
                        [](const SetMember& later) { return later.grant.has_value(); });
  }
  // How long it may hold some keys without the others.
  absl::Duration PartialBound() const { return std::min(limits::kMaxPartialHold, lease / 4); }

  // The response if the request's key number `asked` was not acquired.
  NoneGranted RefusalFor(size_t asked, const NotAcquired& why) const;
  // The grants of a complete set, with their durations adjusted for this caller.
  AllGranted ResponseTo(const Caller& caller, AllGranted all) const;
  // Limits a member's grant to `max_hold`, counted from when its request was sent.
  static void CutToMaxHold(absl::Duration max_hold, Grant* grant);
};

}  // namespace holdfast::engine
