// SPDX-License-Identifier: Apache-2.0
#include "src/engine/records/key_holders.h"

#include <algorithm>
#include <utility>

#include "src/base/limits.h"
#include "src/engine/records/hold.h"

namespace holdfast::engine {

void KeyHolders::NoteInStore(const Key& key, std::vector<HolderState> holders, BootTime asked) {
  key.in_store().mine() = {std::move(holders), asked, /*seen_taken=*/true};
}

void KeyHolders::NoteTaken(const Key& key, bool taken) {
  if (!key.queue()->waiters.empty()) key.in_store().mine().seen_taken = taken;
}

bool KeyHolders::IsKnownTaken(const Key& key, BootTime now) {
  // After so long without a response, what the store said before no longer counts.
  constexpr absl::Duration kSilence = absl::Seconds(1);
  const StepList& steps = key.steps()->list;
  if (steps.empty()) return true;  // the store has responded to everything
  if (steps.front().in_flight() && now - steps.front().sent >= kSilence) return false;
  return key.in_store()->seen_taken || !key.holds->empty();
}

void KeyHolders::ForgetInStore(const Key& key, absl::string_view hold_id) {
  if (key.in_store()->holders.empty()) return;
  std::erase_if(key.in_store().mine().holders,
                [&](const HolderState& holder) { return holder.hold_id == hold_id; });
}

std::vector<HolderState> KeyHolders::Of(const Key& key, const Turn& turn) {
  const BootTime now = turn.now;
  const auto remaining = [](absl::Duration time) { return std::max(time, absl::ZeroDuration()); };
  // Beside readers and permits of ours there may be others: the store knows all of them.
  std::vector<HolderState> holders;
  const std::vector<HolderState>& in_store = key.in_store()->holders;
  if (key.holds->empty() ||
      ((!RulesOf(key.holds->front()->mode).alone || key.holds->front()->taken_over) &&
       !in_store.empty())) {
    const size_t count = std::min(in_store.size(), limits::kMaxHoldersInAnswer);
    holders.assign(in_store.begin(), in_store.begin() + static_cast<int>(count));
    // The store's report can be seconds old by the time a wait ends.
    const absl::Duration elapsed = now - key.in_store()->asked;
    for (HolderState& holder : holders) {
      holder.held_for += elapsed;
      holder.expires_in = remaining(holder.expires_in - elapsed);
      holder.max_hold_remaining = remaining(holder.max_hold_remaining - elapsed);
      holder.min_hold_remaining = remaining(holder.min_hold_remaining - elapsed);
    }
    return holders;
  }
  for (const Hold* hold : *key.holds) {
    if (holders.size() == limits::kMaxHoldersInAnswer) break;
    holders.push_back({.owner = hold->owner,
                       .hold_id = hold->hold_id,
                       .session = hold->session->session_id,
                       .mode = hold->mode,
                       .count = hold->count,
                       .note = hold->terms->note,
                       .held_for = now - hold->granted,
                       .expires_in = remaining(hold->lease_end - now),
                       .max_hold_remaining = remaining(hold->terms->max_hold_end - now),
                       .min_hold_remaining = remaining(hold->terms->min_hold_end - now),
                       .release_delay = turn.options.ReleaseDelayOf(key.name)});
  }
  return holders;
}

}  // namespace holdfast::engine
