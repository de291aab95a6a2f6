// SPDX-License-Identifier: Apache-2.0
#include "server/fleet/job_slots.h"

#include <algorithm>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "src/base/names.h"

namespace holdfast::server {
namespace {

constexpr absl::string_view kJobEntryPrefix = "job-";
// A claim is rewritten this rarely, and its first rewrite establishes it.
constexpr absl::Duration kClaimRefresh = absl::Hours(1);

JobSlot WithRefreshedClaim(JobSlot slot, bool monitored, Moment now) {
  const bool is_due =
      absl::Milliseconds(now.unix_ms) - absl::Milliseconds(slot.claim.used_unix_ms) >=
      kClaimRefresh;
  if (!is_due && (slot.claim.established || !monitored)) return slot;
  slot.claim.used_unix_ms = now.unix_ms;
  slot.claim.established = true;
  slot.is_changed = true;
  return slot;
}

}  // namespace

std::string JobSlot::claim_entry() const { return absl::StrCat(kJobEntryPrefix, number); }

std::vector<JobSlot> JobSlotsOf(const KeyName& name) {
  uint64_t hash = 0;
  if (!absl::SimpleHexAtoi(OwnerFingerprint(name.ToString()), &hash)) hash = 0;
  const uint64_t step = (hash / kJobSlots % kJobSlots) | 1;  // odd, so that no slot repeats
  std::vector<JobSlot> slots(kSlotsOfJob);
  for (uint32_t i = 0; i < kSlotsOfJob; ++i) {
    slots[i].number = static_cast<uint32_t>((hash + i * step) % kJobSlots);
  }
  return slots;
}

std::vector<std::string> JobEventEntriesOf(const KeyName& name) {
  std::vector<std::string> entries;
  for (const JobSlot& slot : JobSlotsOf(name)) {
    entries.insert(entries.end(), {slot.runs_entry(), slot.refusals_entry(), slot.success_entry()});
  }
  return entries;
}

bool IsJobEntry(absl::string_view entry_name) {
  return absl::StartsWith(entry_name, kJobEntryPrefix);
}

std::optional<JobSlot> ChooseJobSlot(const KeyName& name, bool monitored,
                                     const std::vector<Directory::Entry>& claims, Moment now) {
  const auto rank = [](const JobSlot& slot) {
    return std::pair(slot.claim.established, slot.claim.used_unix_ms);
  };
  std::optional<JobSlot> oldest;
  for (JobSlot& slot : JobSlotsOf(name)) {
    const auto entry = std::ranges::find(claims, slot.claim_entry(), &Directory::Entry::name);
    // A free slot counts as last used in 1970.
    if (entry != claims.end()) slot.claim = DecodeJobClaim(*entry, now).value_or(JobClaim());
    if (slot.claim.name == name) return WithRefreshedClaim(std::move(slot), monitored, now);
    if (slot.claim.established && !monitored) continue;
    if (!oldest.has_value() || rank(slot) < rank(*oldest)) oldest = slot;
  }
  if (!oldest.has_value()) return std::nullopt;
  return JobSlot{oldest->number, {name, now.unix_ms, now.unix_ms, monitored}, /*is_changed=*/true};
}

void ClaimJobSlot(const FleetContext& context, const KeyName& name, bool monitored,
                  std::function<void(absl::StatusOr<JobSlot>)> done) {
  std::vector<std::string> entries;
  for (const JobSlot& slot : JobSlotsOf(name)) entries.push_back(slot.claim_entry());
  auto on_claims = [&context, name, monitored, done = std::move(done)](const auto& claims) {
    if (!claims.ok()) return done(claims.status());
    const std::optional<JobSlot> slot = ChooseJobSlot(name, monitored, *claims, context.Now());
    if (!slot.has_value()) return done(absl::OutOfRangeError("the history of jobs is full"));
    if (!slot->is_changed) return done(*slot);
    context.directory.Write({.table = Directory::Table::kHistory,
                             .name = slot->claim_entry(),
                             .value = EncodeJobClaim(slot->claim),
                             .keep = kKeepJobs},
                            [slot = *slot, done](const absl::Status& status) {
                              status.ok() ? done(slot) : done(status);
                            });
  };
  context.directory.Get(Directory::Table::kHistory, std::move(entries), std::move(on_claims));
}

}  // namespace holdfast::server
