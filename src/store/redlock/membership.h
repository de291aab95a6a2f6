// SPDX-License-Identifier: Apache-2.0
//
// Guards against daemons with conflicting lists of Redlock servers. If two lists share too few
// servers, each daemon can reach a quorum without the other's, and both could grant one key. So a
// daemon must join before it grants a lock, and grants no new one while it sees such a list.
//
// Each daemon publishes its list on all its servers (src/store/directory.h). To join, it reads the
// lists, writes its own and reads them again. The first read keeps a misconfigured daemon from
// disturbing the others. The second ensures that, of two daemons that join at once, one sees the
// other. A list stays until no lease can depend on it, even if its daemon has stopped.
//
// Threading: as the store's. The state changes only within Advance().
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "src/store/directory.h"
#include "src/store/redlock/coordinator.h"
#include "src/store/redlock/redlock_store.h"
#include "src/store/redlock/server_list.h"

namespace holdfast::redlock {

class Membership {
 public:
  // Both outlive it.
  Membership(const Members& members, const RedlockOptions& options);

  // Call it once `members` is complete. If a server has no directory, the daemon joins at once.
  void Start();
  // The server has connected, disconnected or lost its data.
  void OnServerChanged(size_t member);

  // Call Advance() at this time, and before any request is sent after it.
  BootTime due() const { return due_; }
  // Reads and publishes what is due. Without `may_join`, a daemon that has not joined only reads.
  // Returns whether joined() or obstacle() has changed.
  bool Advance(bool may_join);

  // Whether the published list outlasts any lease that is requested now.
  bool joined() const { return phase_ == Phase::kJoined; }
  // Why no new lock may be granted. Empty if one may, or if joining is only a matter of time.
  const std::string& obstacle() const { return obstacle_; }

 private:
  // kReading is the first read. kClaiming is the write and the second read.
  enum class Phase : uint8_t { kReading, kClaiming, kJoined };

  struct Server {
    std::vector<std::string> ids;  // of its latest processes, oldest first; a restart adds one
    // Until then other daemons may not have noticed its restart. Unset before its first response.
    std::optional<BootTime> restart_known_at;
    int in_flight = 0;  // requests of the current exchange
    absl::Status status;
    std::optional<absl::Status> outcome;  // of the latest exchange that began in this phase
    absl::Duration round_trip;            // of that exchange
    BootTime next_exchange;
    BootTime responds_until;   // until then, this daemon's list says that the server responds
    BootTime published_until;  // the end of the term that the last write to it began
  };
  struct Published {
    std::optional<ServerList> list;  // unset: unreadable
    BootTime written;
  };

  void Enter(Phase phase);
  // Reads the lists at one server and, except in kReading, writes this daemon's.
  void Exchange(size_t member, BootTime now);
  void NoteProcess(size_t member);
  void NoteLists(const std::vector<Directory::Entry>& entries);

  ServerList OwnList(BootTime now) const;
  std::string FindConflict(BootTime now) const;
  // Whether a quorum has completed this phase. Unset while a server's response is still awaited.
  std::optional<absl::Status> PhaseOutcome(BootTime now);
  BootTime PublishedUntil() const;

  const Members& members_;
  const RedlockOptions& options_;
  const absl::Duration term_;  // how long one publication lets the daemon grant and renew
  Phase phase_ = Phase::kReading;
  uint64_t phases_entered_ = 0;
  BootTime due_ = BootTime::Infinite();
  // Set once a quorum has completed this phase: until when the other servers are awaited.
  BootTime phase_deadline_ = BootTime::Infinite();
  std::string obstacle_;
  std::string entry_name_;
  std::vector<Server> servers_;
  std::map<std::string, Published> published_;  // by its text; servers may lose what was read
};

}  // namespace holdfast::redlock
