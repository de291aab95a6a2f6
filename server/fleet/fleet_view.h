// SPDX-License-Identifier: Apache-2.0
//
// What was read from the directory, and how it completes the engine's answers. Pure functions.
#pragma once

#include <map>
#include <string>
#include <vector>

#include <set>
#include "absl/container/flat_hash_map.h"
#include "server/fleet/records_codec.h"
#include "src/engine/api/commands.h"

namespace holdfast::server {

// A BootTime cannot lie before this machine's boot, but a stored event can. Times in a view are
// therefore that much later than the real ones.
inline constexpr absl::Duration kViewTimeShift = absl::Hours(70 * 24);
static_assert(kViewTimeShift > kKeepHistory && kViewTimeShift > kKeepJobs);

struct FleetView {
  std::string own_id;
  Moment now;                                                  // shifted
  absl::flat_hash_map<SharedText, engine::ClientPtr> clients;  // by ClientIdOf
  absl::flat_hash_map<std::string, DaemonRecord> daemons;      // by id
  absl::flat_hash_map<KeyName, std::map<std::string, engine::KeyWaiters>>
      waiters;                                                                  // then by daemon
  absl::flat_hash_map<std::string, std::vector<engine::HistoryEvent>> history;  // by entry name
  std::set<std::string> full_history;  // the entries that may have dropped events
  std::vector<Move> moves;
  bool complete = false;  // every read has succeeded

  void Add(Directory::Table table, const Directory::Entry& entry);
  bool IsGone(const std::string& daemon_id) const;
  // The holds of its last heartbeat. For a dead daemon, less those that have moved since.
  uint32_t RemainingHolds(const v1::DaemonInfo& daemon) const;
  // Notes why losses may be missing from that history entry and from dead daemons' heartbeats.
  void NoteGaps(const std::string& entry, engine::KeyHistory& to) const;
};

// The name of the holder's entry in the table of clients. Empty if it cannot have one.
SharedText ClientIdOf(const HolderState& holder);

std::vector<engine::ClientPtr> ClientsOf(const std::vector<HolderState>& holders,
                                         const FleetView& view);

// Adds the holders' clients, and the waiters and events of other daemons. The answer to an Inspect
// has the store's wait queue, which is newer than what daemons publish; a listing has none.
void CompleteInspection(engine::InspectAnswer& answer, const FleetView& view);
void CompleteListing(engine::ListAnswer& page, const FleetView& view);

}  // namespace holdfast::server
