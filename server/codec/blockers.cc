// SPDX-License-Identifier: Apache-2.0
#include "server/codec/blockers.h"

#include <algorithm>
#include <optional>
#include <string>

#include "absl/container/flat_hash_map.h"
#include "absl/strings/str_cat.h"
#include "server/codec/convert.h"

namespace holdfast::server {
namespace {

constexpr absl::Duration kUnknown = absl::InfiniteDuration();

// "for at most 3s", rounded up, because it is a bound.
std::string ForAtMost(absl::Duration time) {
  const absl::Duration unit = time < absl::Seconds(1) ? absl::Milliseconds(1) : absl::Seconds(1);
  return absl::StrCat("for at most ", absl::FormatDuration(absl::Ceil(time, unit)));
}

v1::Blocker NewBlocker(v1::BlockerKind kind, absl::Duration ends_within, std::string message) {
  v1::Blocker blocker;
  blocker.set_kind(kind);
  if (ends_within != kUnknown) ToMessage(ends_within, *blocker.mutable_ends_within());
  blocker.set_message(std::move(message));
  return blocker;
}

// How long the hold can keep others out, however it is renewed and however it ends.
absl::Duration LatestEnd(const HolderState& holder) {
  return std::max(holder.max_hold_remaining + holder.release_delay, holder.min_hold_remaining);
}

// Whether the report lacks some of the key's holds.
bool IsPartial(const KeyReport& report) { return report.holds > report.holders.size(); }

v1::Blocker Held(absl::string_view state, absl::Duration ends_within, const KeyReport& report) {
  const std::string end = ends_within != kUnknown ? absl::StrCat(" ", ForAtMost(ends_within))
                          : IsPartial(report)     ? ", by more holders than are shown"
                                                  : ", with no max hold";
  return NewBlocker(v1::BLOCKER_KIND_HELD, ends_within, absl::StrCat(state, end));
}

v1::Blocker HeldByAll(const KeyReport& report) {
  if (std::ranges::any_of(report.holders, &HolderState::foreign)) {
    return NewBlocker(v1::BLOCKER_KIND_HELD, kUnknown,
                      "locked until another program releases it or lets it expire");
  }
  absl::Duration last = IsPartial(report) ? kUnknown : report.kept_for;
  for (const HolderState& holder : report.holders) last = std::max(last, LatestEnd(holder));
  return Held(RulesOf(report.mode).alone ? "locked" : "locked against writers", last, report);
}

// The holds of one owner share a permit, and the first permit that ends is enough.
std::optional<v1::Blocker> PermitsInUse(const KeyReport& report) {
  absl::flat_hash_map<absl::string_view, absl::Duration> owners;
  for (const HolderState& holder : report.holders) {
    absl::Duration& end = owners[holder.owner];
    end = std::max(end, LatestEnd(holder));
  }
  const size_t unseen = IsPartial(report) ? report.holds - report.holders.size() : 0;
  if (owners.size() + unseen + report.kept_permits < report.limit) return std::nullopt;
  absl::Duration first = report.kept_permits > 0 ? report.kept_for : kUnknown;
  for (const auto& [owner, end] : owners) first = std::min(first, end);
  if (report.kept_permits == 0) return Held("all permits are in use", first, report);
  return NewBlocker(report.holders.empty() ? v1::BLOCKER_KIND_KEPT : v1::BLOCKER_KIND_HELD, first,
                    absl::StrCat("all permits are in use ", ForAtMost(first), ", ",
                                 report.kept_permits, " by a minimum hold or release delay"));
}

std::optional<v1::Blocker> BlockerInRecord(const KeyReport& report) {
  if (report.free()) return std::nullopt;
  if (report.reserved) {
    return NewBlocker(v1::BLOCKER_KIND_RESERVED, report.kept_for,
                      absl::StrCat("reserved for the next waiter ", ForAtMost(report.kept_for)));
  }
  if (RulesOf(report.mode).limited) return PermitsInUse(report);
  if (!report.holders.empty()) return HeldByAll(report);
  return NewBlocker(
      v1::BLOCKER_KIND_KEPT, report.kept_for,
      absl::StrCat(RulesOf(report.mode).alone ? "locked" : "locked against writers",
                   " by a minimum hold or release delay ", ForAtMost(report.kept_for)));
}

}  // namespace

std::vector<v1::Blocker> BlockersOf(const engine::InspectAnswer& key) {
  std::vector<v1::Blocker> blockers;
  if (std::optional<v1::Blocker> blocker = BlockerInRecord(key.report)) {
    const auto is_writer = [](const engine::WaiterInLine& waiter) {
      return waiter.has_details() && waiter.mode != Mode::kShared;
    };
    if (key.report.mode == Mode::kShared && std::ranges::any_of(key.waiters, is_writer)) {
      absl::StrAppend(blocker->mutable_message(), ", and new readers queue behind a writer");
    }
    blockers.push_back(*std::move(blocker));
  }
  if (key.report.pinned) {
    blockers.push_back(NewBlocker(v1::BLOCKER_KIND_PINNED, kUnknown,
                                  "pinned by an open transaction (assert_held) until that ends"));
  }
  if (key.grace_remaining > absl::ZeroDuration()) {
    blockers.push_back(NewBlocker(
        v1::BLOCKER_KIND_GRACE_PERIOD, key.grace_remaining,
        absl::StrCat("the store is in a grace period ", ForAtMost(key.grace_remaining))));
  }
  return blockers;
}

}  // namespace holdfast::server
