// SPDX-License-Identifier: Apache-2.0
#include "src/store/table/record_rules.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "absl/strings/string_view.h"
#include "src/base/limits.h"
#include "src/store/table/op_memory.h"

namespace holdfast::table {
namespace {

size_t PermitsTaken(const KeyRecord& record) {
  absl::flat_hash_set<absl::string_view> owners;
  for (const HoldRecord& hold : record.holds) owners.insert(hold.owner);
  return owners.size() + record.kept_permits.size();
}

int64_t TokenOf(const KeyRecord& record, const HoldRecord& hold) {
  return RulesOf(record.mode).limited ? hold.number : record.token;
}

}  // namespace

std::vector<HolderState> HoldersOf(const KeyRecord& record, size_t max, BootTime now,
                                   const std::function<bool(const HoldRecord&)>& is_selected) {
  std::vector<const HoldRecord*> live;
  live.reserve(record.holds.size());
  for (const HoldRecord& hold : record.holds) {
    if (hold.deadline > now && (is_selected == nullptr || is_selected(hold))) live.push_back(&hold);
  }
  if (live.size() > max) {
    const auto ends_first = [](const HoldRecord* a, const HoldRecord* b) {
      return std::tie(a->deadline, a->hold_id) < std::tie(b->deadline, b->hold_id);
    };
    std::partial_sort(live.begin(), live.begin() + static_cast<ptrdiff_t>(max), live.end(),
                      ends_first);
    live.resize(max);
  }
  std::vector<HolderState> holders;
  holders.reserve(live.size());
  for (const HoldRecord* hold : live) holders.push_back(StateOf(record, *hold, now));
  return holders;
}

StoreFailure Failure(StoreFailureKind kind, std::string message) {
  return {.kind = kind, .maybe_applied = false, .message = std::move(message)};
}

std::optional<StoreFailure> CheckHoldLimits(const KeyRecord& record, const HoldRef& hold) {
  size_t owners = 0;
  bool used = false;
  for (const HoldRecord& other : record.holds) {
    owners += other.owner == hold.owner ? 1 : 0;
    used = used || other.hold_id == hold.hold_id;
  }
  if (record.holds.size() >= limits::kMaxHoldsPerKey || owners >= limits::kMaxHoldsPerOwner) {
    return Failure(StoreFailureKind::kLimit, "the key has reached its maximum number of holds");
  }
  if (used) return Failure(StoreFailureKind::kOther, "the hold id is in use");
  return std::nullopt;
}

const HoldRecord* FindHold(const KeyRecord* record, const HoldRef& ref, bool any_id) {
  if (record == nullptr) return nullptr;
  const HoldRecord* earlier = nullptr;
  for (const HoldRecord& hold : record->holds) {
    if (hold.owner != ref.owner || hold.session != ref.session) continue;
    if (!any_id && hold.hold_id != ref.hold_id) continue;
    if (hold.epoch == ref.epoch) return &hold;
    if (hold.epoch < ref.epoch) earlier = &hold;
  }
  return earlier;
}

bool IsSuperseded(const KeyRecord* record, const HoldRef& ref) {
  return record != nullptr &&
         std::any_of(record->holds.begin(), record->holds.end(), [&](const HoldRecord& hold) {
           return hold.epoch > ref.epoch && hold.owner == ref.owner && hold.session == ref.session;
         });
}

uint32_t CountOf(const KeyRecord* record, const SharedText& owner) {
  uint32_t count = 0;
  if (record == nullptr) return 0;
  for (const HoldRecord& hold : record->holds) count += hold.owner == owner ? hold.count : 0;
  return count;
}

int64_t NumberOf(const KeyRecord& record, const SharedText& owner) {
  for (const HoldRecord& hold : record.holds) {
    if (hold.owner == owner) return hold.number;
  }
  return 0;
}

bool IsHeld(const KeyRecord* record) { return record != nullptr && !record->holds.empty(); }

BootTime EndHold(KeyRecord& record, size_t index, BootTime kept, BootTime now) {
  const SharedText owner = record.holds[index].owner;
  record.holds.Remove(index);
  if (!RulesOf(record.mode).limited) {
    record.kept_until = std::max(record.kept_until, kept);
    return record.kept_until;
  }
  // If the owner has the same permit through other holds, one of them inherits the delay. Every
  // store picks the same one.
  size_t heir = record.holds.size();
  for (size_t i = 0; i < record.holds.size(); ++i) {
    if (record.holds[i].owner != owner) continue;
    if (heir == record.holds.size() || record.holds[i].hold_id < record.holds[heir].hold_id)
      heir = i;
  }
  if (heir < record.holds.size()) {
    HoldRecord& other = record.holds.Change(heir);
    other.min_until = std::max(other.min_until, kept);
    return other.min_until;
  }
  if (kept > now) record.kept_permits.push_back(kept);
  return kept;
}

BootTime EndOf(const HoldRecord& hold) {
  return std::max(hold.deadline + hold.release_delay, hold.min_until);
}

bool HasRoom(const KeyRecord& record, Mode mode) {
  return CanJoin(record.mode, mode) && !record.token_is_open &&
         (!RulesOf(mode).limited || PermitsTaken(record) < record.limit);
}

bool HasRoom(const KeyRecord& record, const AcquireOp& op) {
  if (!op.own_limit) return HasRoom(record, op.mode);
  return CanJoin(record.mode, op.mode) && PermitsTaken(record) < op.limit;
}

bool CanReenterAs(const KeyRecord& record, const AcquireOp& op) {
  return CanReenter(record.mode, op.mode) &&
         (!RulesOf(op.mode).limited || op.own_limit || record.limit == op.limit);
}

bool HasRoomFor(const KeyRecord& record, const AcquireOp& reclaimed) {
  // Another hold of the same session must have ended since.
  if (FindHold(&record, reclaimed.hold, /*any_id=*/true) != nullptr) return false;
  if (!CanReenterAs(record, reclaimed)) return false;
  if (CountOf(&record, reclaimed.hold.owner) > 0) return true;
  // Nobody knows which of the stored permits have ended, so a reclaim may overfill a semaphore.
  return CanJoin(record.mode, reclaimed.mode) && !record.token_is_open;
}

int64_t NewestToken(const KeyRecord& record) {
  int64_t newest = 0;
  for (const HoldRecord& hold : record.holds) newest = std::max(newest, TokenOf(record, hold));
  return newest;
}

HoldRecord NewHold(const AcquireOp& op, BootTime now) {
  const BootTime granted_at = now - std::min(op.held_for, now - BootTime());
  const auto& [mode, limit, min_hold, note] = op.terms();  // the key's record has the first two
  return {.owner = op.hold.owner,
          .hold_id = op.hold.hold_id,
          .session = op.hold.session,
          .epoch = op.hold.epoch,
          .granted_at = granted_at,
          .deadline = now,
          .max_hold_end = now + op.max_hold,
          .min_until = min_hold > absl::ZeroDuration() ? now + min_hold : granted_at,
          .release_delay = op.release_delay,
          .note = note,
          .ops = {}};
}

BootTime Prolonged(const HoldRecord& hold, absl::Duration lease, BootTime now) {
  return std::max(hold.deadline, std::min(now + lease, hold.max_hold_end));
}

void AddCount(HoldRecord& hold, const AcquireOp& op, BootTime now) {
  hold.count += 1;
  hold.deadline = Prolonged(hold, op.lease, now);
  Remember(hold, op.op_id, op.hold.hold_id);
}

HoldGone GoneFrom(const KeyRecord* record, const SharedText& owner) {
  return {.held_by_other = IsHeld(record), .owner_count = CountOf(record, owner)};
}

Granted GrantOf(const KeyRecord& record, const HoldRecord& hold, BootTime now, bool replayed) {
  return {.hold_id = hold.hold_id,
          .token = TokenOf(record, hold),
          .owner_count = CountOf(&record, hold.owner),
          .hold_count = hold.count,
          .lease_remaining = hold.deadline - now,
          .max_hold_remaining = hold.max_hold_end - now,
          .replayed = replayed,
          .mode = record.mode,
          .more_fit = HasRoom(record, record.mode),
          .revoked = RevocationOf(hold),
          .held_for = now - hold.granted_at};
}

Busy BusyOf(const KeyRecord& record, Mode mode, BootTime now) {
  BootTime first = BootTime::Infinite();
  BootTime last = record.kept_until;
  const auto ends = [&](BootTime at) {
    first = std::min(first, at);
    last = std::max(last, at);
  };
  // An owner has a permit until its last hold has ended.
  absl::flat_hash_map<absl::string_view, BootTime> owners;
  for (const HoldRecord& hold : record.holds) {
    BootTime& end = owners[hold.owner];
    end = std::max(end, EndOf(hold));
  }
  for (const auto& [owner, end] : owners) ends(end);
  for (BootTime kept : record.kept_permits) ends(kept);
  const bool one_will_do = RulesOf(mode).limited && CanJoin(record.mode, mode);
  return {.holders = HoldersOf(record, limits::kMaxHoldersInAnswer, now),
          .free_in = (one_will_do ? first : last) - now,
          .handed_to = record.holds.empty() ? record.reserved : ""};
}

KeyReport ReportOf(const KeyName& name, const KeyRecord& record, size_t max_holders, BootTime now) {
  KeyReport report;
  report.name = name;
  report.holders = HoldersOf(record, max_holders, now);
  report.mode = record.mode;
  report.limit = record.limit;
  BootTime kept_until = record.kept_until;
  const auto keep_permit = [&](BootTime until) {
    kept_until = std::max(kept_until, until);
    if (until > now && RulesOf(record.mode).limited) ++report.kept_permits;
  };
  for (BootTime kept : record.kept_permits) keep_permit(kept);
  for (const HoldRecord& hold : record.holds) {
    if (hold.deadline > now) {
      ++report.holds;
    } else {
      keep_permit(EndOf(hold));
    }
  }
  report.kept_for = std::max(kept_until - now, absl::ZeroDuration());
  if (report.holds > 0) report.token = record.token;
  report.reserved = report.holds == 0 && !report.free() && !record.reserved.empty();
  return report;
}

BootTime DueOf(const KeyRecord& record) {
  if (record.holds.empty() && !RulesOf(record.mode).limited) return record.kept_until;
  BootTime due = BootTime::Infinite();
  for (BootTime kept : record.kept_permits) due = std::min(due, kept);
  for (const HoldRecord& hold : record.holds) due = std::min(due, hold.deadline);
  return due;
}

bool CountsAsKept(const KeyRecord& record) {
  return record.holds.empty() ||
         std::any_of(record.holds.begin(), record.holds.end(),
                     [](const HoldRecord& hold) { return hold.min_until > hold.granted_at; });
}

HolderState StateOf(const KeyRecord& record, const HoldRecord& hold, BootTime now) {
  return {.owner = hold.owner,
          .hold_id = hold.hold_id,
          .session = hold.session,
          .mode = record.mode,
          .count = hold.count,
          .note = hold.note,
          .held_for = now - hold.granted_at,
          .expires_in = hold.deadline - now,
          .foreign = false,
          .token = TokenOf(record, hold),
          .max_hold_remaining = hold.max_hold_end - now,
          .min_hold_remaining = std::max(hold.min_until - now, absl::ZeroDuration()),
          .release_delay = hold.release_delay};
}

}  // namespace holdfast::table
