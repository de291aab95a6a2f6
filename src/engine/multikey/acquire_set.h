// SPDX-License-Identifier: Apache-2.0
//
// The record of an AcquireAll that is not answered yet. Sets (sets.h) owns it.
#pragma once

#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "src/base/clock.h"
#include "src/base/limits.h"
#include "src/engine/api/commands.h"
#include "src/engine/support/callers.h"
#include "src/engine/support/turn.h"

namespace holdfast::engine {

// One key of it. `grant` is what the set has of it; its `waited` counts from the
// set's `received`.
struct SetMember {
  size_t asked = 0;  // its place in the request
  std::optional<Grant> grant;
  BootTime granted_at;   // when the store's answer came
  uint64_t request = 0;  // of its acquire that is under way, on kSetChannel; 0: there is none

  // Whether `answer` is one.
  bool TakeGrant(Answer* answer) {
    auto* const granted = std::get_if<Grant>(answer);
    if (granted != nullptr) grant = std::move(*granted);
    return granted != nullptr;
  }
};

// One of its acquires is under way, or several.
struct AcquireSet {
  LocalId id = 0;
  AcquireAll command;
  Callers callers;
  SharedText log_key;  // empty: no command_id
  LocalId session = 0;
  bool owner_is_new = false;
  bool replay_only = false;  // the answer of a command that was run before, from the store
  std::vector<SharedText> replayed_holds;  // as the request's keys
  bool known_forgotten = false;
  absl::Duration lease;
  absl::Duration max_hold;
  BootTime received;
  BootTime deadline;
  BootTime timer_at = BootTime::Infinite();
  SharedText command_key;                         // of the command log, of a replay too
  SharedText op_id;                               // of each of its acquires
  std::vector<SetMember> members;                 // in the order of their keys
  size_t first = 0;                               // the member to wait for while nothing is held
  bool at_once = false;                           // all are tried at the same time
  bool taken_away = false;                        // some of it, by an operator, at once
  BootTime partial_until = BootTime::Infinite();  // when a partial hold is given back

  static absl::Status TooSlow();

  // Takes the command over, of which nothing has been tried yet.
  void Begin(AcquireAll asked);
  bool waits() const { return command.wait > absl::ZeroDuration(); }
  BootTime due() const { return waits() ? std::min(deadline, partial_until) : partial_until; }
  bool holds_some() const {
    return std::any_of(members.begin(), members.end(),
                       [](const SetMember& member) { return member.grant.has_value(); });
  }
  bool is_under_way() const {
    return std::any_of(members.begin(), members.end(),
                       [](const SetMember& member) { return member.request != 0; });
  }
  SetMember* Of(uint64_t request) {
    const auto it =
        std::find_if(members.begin(), members.end(),
                     [request](const SetMember& member) { return member.request == request; });
    return it == members.end() ? nullptr : &*it;
  }
  // Whether it has that hold of the key, or any where the id is empty.
  bool Holds(const KeyName& name, absl::string_view hold_id) const {
    return std::any_of(members.begin(), members.end(), [&](const SetMember& member) {
      return member.grant.has_value() && member.grant->name == name &&
             (hold_id.empty() || member.grant->hold_id == hold_id);
    });
  }
  BootTime SentOf(const Grant& grant) const { return received + grant.waited; }
  // The member to go for next; nothing: all are held.
  std::optional<size_t> Next() const {
    if (!holds_some()) return first;
    for (size_t i = 0; i < members.size(); ++i) {
      if (!members[i].grant.has_value()) return i;
    }
    return std::nullopt;
  }
  // Whether a set that holds some may wait for this member.
  bool MayWaitFor(size_t member) const {
    return std::none_of(members.begin() + static_cast<std::ptrdiff_t>(member), members.end(),
                        [](const SetMember& later) { return later.grant.has_value(); });
  }
  // What the callers are told where a key is not to be had.
  NoneGranted RefusalFor(size_t asked, const NotAcquired& why) const;
  // What one of them is told of a complete set: each counts from when it asked itself.
  AllGranted AnswerTo(const Caller& caller, AllGranted all) const;
  // A max hold counts from the complete set: that much is left of it from the grant's own send.
  static void CutToMaxHold(absl::Duration max_hold, Grant* grant);
  // How long it may hold some without all.
  absl::Duration PartialBound() const { return std::min(limits::kMaxPartialHold, lease / 4); }
};

}  // namespace holdfast::engine
