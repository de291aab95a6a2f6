// SPDX-License-Identifier: Apache-2.0
//
// Where the history of jobs lies in the directory. Clients choose their keys, so there is a fixed
// number of slots, and a key claims one of the few that its hash selects. A slot has four entries:
//
//   job-N            the JobClaim
//   job-N-runs       starts and ends
//   job-N-refusals   apart, so that the hosts that lost a race cannot push out its winner
//   job-N-success    the latest successful end, so that failures cannot push it out
//
// A key is established once it is used an hour after its claim. It then keeps its slot until it has
// been unused for kKeepJobs. So keys that are used once displace only each other.
//
// Two daemons may claim one slot for different keys. That is harmless: each event names its key,
// and readers look in all slots of a key.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "server/fleet/fleet_context.h"

namespace holdfast::server {

inline constexpr uint32_t kJobSlots = 2048;
inline constexpr uint32_t kSlotsOfJob = 6;

struct JobSlot {
  uint32_t number = 0;
  JobClaim claim = {};
  bool is_changed = false;  // the stored claim differs

  std::string claim_entry() const;
  std::string runs_entry() const { return claim_entry() + "-runs"; }
  std::string refusals_entry() const { return claim_entry() + "-refusals"; }
  std::string success_entry() const { return claim_entry() + "-success"; }
};

// The slots that the key may use, without their claims.
std::vector<JobSlot> JobSlotsOf(const KeyName& name);
// The entries that can have events of the key.
std::vector<std::string> JobEventEntriesOf(const KeyName& name);
bool IsJobEntry(absl::string_view entry_name);

// The key's own slot, or else a free one, or else the oldest that is not established. Nullopt if
// there is none. `claims` are the existing claim entries of its slots. A `monitored` key is
// established at once, and always gets a slot: if need be, that of the least recently used key.
std::optional<JobSlot> ChooseJobSlot(const KeyName& name, bool monitored,
                                     const std::vector<Directory::Entry>& claims, Moment now);

// Chooses a slot, and stores its claim. Fails with OUT_OF_RANGE if there is none, or with the
// directory's error. `done` is called as the directory calls its callbacks.
void ClaimJobSlot(const FleetContext& context, const KeyName& name, bool monitored,
                  std::function<void(absl::StatusOr<JobSlot>)> done);

}  // namespace holdfast::server
