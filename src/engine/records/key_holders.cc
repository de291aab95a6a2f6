// SPDX-License-Identifier: Apache-2.0
#include "src/engine/records/key_holders.h"

#include <algorithm>
#include <utility>

#include "src/base/limits.h"
#include "src/engine/records/hold.h"

namespace holdfast::engine {
namespace {

// After so long without a response, what the store said before no longer counts.
constexpr absl::Duration kStaleAfter = absl::Seconds(1);

}  // namespace

void NoteHolders(Key& key, std::vector<HolderState> holders, BootTime asked, BootTime now) {
  // HoldersOf adds the time since `asked`, but the store may have read the ages just now. An age
  // must not be too high: a client would take its own lost grant for an older holder's.
  for (HolderState& holder : holders) holder.held_for -= now - asked;
  key.mutable_reported() = {std::move(holders), asked, /*seen_taken=*/true,
                            key.reported().contended_until};
}

void NoteTaken(Key& key, bool taken) {
  if (!key.waiters().empty()) key.mutable_reported().seen_taken = taken;
}

bool IsKnownTaken(const Key& key, BootTime now) {
  const RequestList& requests = key.requests().list;
  if (requests.empty()) return true;  // the store has responded to everything
  if (requests.front().in_flight() && now - requests.front().sent >= kStaleAfter) return false;
  return key.reported().seen_taken || !key.holds.empty();
}

void NoteContended(Key& key, BootTime until) {
  if (!key.requests().empty()) key.mutable_reported().contended_until = until;
}

bool IsContended(const Key& key, BootTime now) {
  const BootTime until = key.reported().contended_until;
  return until != BootTime() && now < until + kStaleAfter;
}

void ForgetHolder(Key& key, absl::string_view hold_id) {
  if (key.reported().holders.empty()) return;
  std::erase_if(key.mutable_reported().holders,
                [&](const HolderState& holder) { return holder.hold_id == hold_id; });
}

std::vector<HolderState> HoldersOf(const Key& key, const Environment& env) {
  const BootTime now = env.now;
  const auto remaining = [](absl::Duration time) { return std::max(time, absl::ZeroDuration()); };
  // Other daemons may have readers or permits beside ours, and only the store knows all of them.
  std::vector<HolderState> holders;
  const std::vector<HolderState>& reported = key.reported().holders;
  if (key.holds.empty() ||
      ((!RulesOf(key.holds.front()->mode).alone || key.holds.front()->taken_over) &&
       !reported.empty())) {
    const size_t count = std::min(reported.size(), limits::kMaxHoldersInAnswer);
    holders.assign(reported.begin(), reported.begin() + static_cast<int>(count));
    // The store's report can be seconds old by the time a wait ends.
    const absl::Duration elapsed = now - key.reported().asked;
    for (HolderState& holder : holders) {
      holder.held_for += elapsed;
      holder.expires_in = remaining(holder.expires_in - elapsed);
      holder.max_hold_remaining = remaining(holder.max_hold_remaining - elapsed);
      holder.min_hold_remaining = remaining(holder.min_hold_remaining - elapsed);
    }
    return holders;
  }
  for (const Hold* hold : key.holds) {
    if (holders.size() == limits::kMaxHoldersInAnswer) break;
    holders.push_back({.owner = hold->owner,
                       .hold_id = hold->hold_id,
                       .session = hold->session->session_id,
                       .mode = hold->mode,
                       .count = hold->count,
                       .note = hold->details->terms.note,
                       .held_for = now - hold->granted,
                       .expires_in = remaining(hold->lease_end - now),
                       .max_hold_remaining = remaining(hold->details->max_hold_end - now),
                       .min_hold_remaining = remaining(hold->details->min_hold_end - now),
                       .release_delay = env.options.ReleaseDelayOf(key.name)});
  }
  return holders;
}

}  // namespace holdfast::engine
