// SPDX-License-Identifier: Apache-2.0
//
// Encodes and decodes the directory's entries (records.proto). Pure functions. Decoding skips what
// is damaged or too old.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/types/span.h"
#include "holdfast/v1/admin.pb.h"
#include "src/base/clock.h"
#include "src/engine/api/commands.h"
#include "src/store/directory.h"

namespace holdfast::server {

// How long the directory keeps each kind of entry after its last write.
inline constexpr absl::Duration kKeepDaemon = absl::Hours(1);
inline constexpr absl::Duration kKeepClient = absl::Minutes(30);
inline constexpr absl::Duration kKeepWaiters = absl::Seconds(12);
inline constexpr absl::Duration kKeepHistory = absl::Hours(7 * 24);
inline constexpr absl::Duration kKeepJobs = absl::Hours(35 * 24);  // enough for a monthly job

// The name of the history entry that has the newest events of all keys.
inline constexpr char kLatestHistory[] = "latest";
// The name of the history entry that has this key's events, among others.
std::string HistoryNameOf(const KeyName& name);

// The name of the history entry that has the Moves.
inline constexpr char kMovesEntry[] = "moves";

// One moment on both clocks. Only the wall clock means something to another machine.
struct Moment {
  BootTime boot;
  int64_t unix_ms = 0;
};

struct DaemonRecord {
  v1::DaemonInfo info;
  std::vector<engine::HistoryEvent> holds;  // some of them, as grants

  bool is_gone() const { return info.state() >= v1::DAEMON_STATE_STOPPED; }
};

// Locks that resumed sessions brought to another daemon.
struct Move {
  // The daemon that they left. Empty: unknown, as after a restart with the embedded store.
  std::string from;
  uint64_t locks = 0;
  absl::Duration age;
};

// Says which key uses a job slot (job_slots.h).
struct JobClaim {
  KeyName name;
  int64_t claimed_unix_ms = 0;
  int64_t used_unix_ms = 0;
  bool established = false;  // no other key may take the slot while it is in use
};

std::string EncodeClient(const engine::ClientInfo& client);
engine::ClientPtr DecodeClient(const Directory::Entry& entry);

// `interval` is the time until the next heartbeat.
std::string EncodeDaemon(const DaemonRecord& daemon, absl::Duration interval, Moment now);
// Sets the heartbeat's age, and the state DEAD if it is overdue.
std::optional<DaemonRecord> DecodeDaemon(const Directory::Entry& entry, Moment now);

std::string EncodeWaiters(absl::Span<const engine::KeyWaiters> keys, Moment now);
// Their times are as of `now`.
std::vector<engine::KeyWaiters> DecodeWaiters(const Directory::Entry& entry, Moment now);

// One line of kMovesEntry.
std::string EncodeMove(const std::string& from, uint64_t locks, const std::string& to, Moment now);
std::vector<Move> DecodeMoves(const Directory::Entry& entry, Moment now);

std::string EncodeJobClaim(const JobClaim& claim);
// Nullopt if it was last used more than kKeepJobs ago.
std::optional<JobClaim> DecodeJobClaim(const Directory::Entry& entry, Moment now);

// One line of a history entry.
std::string EncodeEvent(const engine::HistoryEvent& event, Moment now);
// Oldest first. A line that was written twice counts once.
std::vector<engine::HistoryEvent> DecodeEvents(const Directory::Entry& entry, Moment now,
                                               absl::Duration keep);

}  // namespace holdfast::server
