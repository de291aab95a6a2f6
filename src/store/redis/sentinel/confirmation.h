// SPDX-License-Identifier: Apache-2.0
//
// Decides which server of a Sentinel group is the primary, and when it was last confirmed: proved
// to be the only one that daemons use. There are two proofs:
//  * A majority of the sentinels names it. No daemon uses a successor before a majority names that,
//    and two majorities share a sentinel.
//  * All of its replicas still follow it, so none has been promoted.
//
// docs/internals/store-internals.md, "A replaced primary", says what depends on the confirmation.
// This class does no I/O.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/types/span.h"
#include "src/base/clock.h"
#include "src/store/redis/net/redis_url.h"
#include "src/store/redis/net/server_info.h"

namespace holdfast::redis {

// What one sentinel says.
struct SentinelReport {
  struct Primary {
    RedisAddress address;
    std::optional<int64_t> epoch = std::nullopt;  // raised by each failover; unset if it is denied
    std::string run_id = {};                      // empty: not known yet

    // Sentinels may be configured with different names for one server.
    bool IsSame(const Primary& other) const {
      return epoch == other.epoch &&
             (address == other.address || (!run_id.empty() && run_id == other.run_id));
    }
  };
  struct Peer {
    std::string id;
    RedisAddress address;
    BootTime heard;          // its last hello came no earlier
    BootTime returned = {};  // when its hellos last began again after a gap

    // Sets `returned`, from the same sentinel's previous list.
    void Follow(const std::vector<Peer>& before);
  };

  std::string id;
  bool in_url = false;  // otherwise another sentinel has named it
  BootTime asked;
  Primary primary;
  BootTime named_since;  // it has named `primary` on this connection from then on
  size_t group_size = 1;
  size_t replica_count = 0;
  std::vector<Peer> peers;
  // As in ServerInfo. Unset until it has listed those of `primary`.
  std::optional<std::set<std::string>> replicas;
  std::string denial;  // its error for a command that the proofs need
};

class Confirmation {
 public:
  using Reports = absl::Span<const SentinelReport* const>;

  // The group has at least the `listed` sentinels of the URL.
  explicit Confirmation(size_t listed) : listed_(listed), needed_(listed / 2 + 1) {}

  // Takes the latest report of each connection. With `try_another`, the primary cannot be used, and
  // unless a majority names it, any other will do. Returns whether the primary has been replaced.
  bool OnReports(Reports reports, bool try_another);
  // `server` is from an INFO that was sent to the primary at `sent`.
  void OnReplicas(const ServerInfo& server, BootTime sent);

  const std::optional<SentinelReport::Primary>& primary() const { return primary_; }
  // BootTime(): never.
  BootTime confirmed() const { return confirmed_; }
  BootTime confirmed_by_sentinels() const { return by_sentinels_; }
  // Whether the primary last listed every known replica, and there is one.
  bool has_all_replicas() const { return has_all_replicas_; }
  // What each proof lacks, for a message.
  std::string Shortfall() const;

 private:
  struct Tally {
    BootTime at;  // by when enough sentinels last named it; BootTime(): they never did
    size_t needed = 0;
    size_t group_size = 0;  // according to those who name it
  };
  struct Offset {
    int64_t offset;
    BootTime at;
  };

  Tally Count(Reports reports, const SentinelReport::Primary& primary) const;
  const SentinelReport::Primary* Successor(Reports reports, bool try_another) const;
  void NoteReplicas(Reports reports, bool has_majority);

  const size_t listed_;
  std::optional<SentinelReport::Primary> primary_;
  BootTime confirmed_;
  BootTime by_sentinels_;
  BootTime predecessor_confirmed_;
  size_t needed_;

  // Only a majority lowers these, because a sentinel that was reset or recreated knows of nobody.
  size_t group_size_ = 0;
  size_t replica_count_ = 0;
  std::optional<std::set<std::string>> replicas_;

  std::string repl_id_;
  std::deque<Offset> offsets_;  // the primary's, which some replica has not passed
  std::string slowest_replica_;
  bool has_all_replicas_ = false;
};

}  // namespace holdfast::redis
