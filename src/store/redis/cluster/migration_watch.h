// SPDX-License-Identifier: Apache-2.0
//
// Follows what operators do to one node's slots, which the slot map does not show: slots that are
// open for a migration, keys that were migrated away or flushed, and slots that were assigned
// without data.
//
// Everything happens on the loop's thread.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <vector>

#include "src/base/clock.h"
#include "src/store/redis/cluster/slot_map.h"
#include "src/store/redis/net/connection.h"

namespace holdfast::redis {

class MigrationWatch {
 public:
  struct View {
    std::vector<Migration> migrations = {};
    // By the node's statistics, which begin with its process.
    uint64_t migrate_calls = 0;
    uint64_t addslots_calls = 0;
    uint64_t flush_calls = 0;
    std::optional<uint64_t> setslot_calls = std::nullopt;  // unset: they do not count subcommands
    BootTime asked_at = {};                                // BootTime(): never
  };
  // Called after each poll, with the view that it replaced.
  using OnView = std::function<void(const View& before)>;

  // `connection` and `clock` outlive it.
  MigrationWatch(Connection* connection, const Clock& clock, OnView on_view);

  // Asks the node. `then` is called after OnView, once a poll that began no earlier than this call
  // has ended, and not at all if the connection breaks. A node that refuses shows no migration.
  void Poll(std::function<void()> then = nullptr);
  void OnDisconnected();

  const View& view() const { return view_; }

 private:
  bool HasResponded(absl::string_view command, const redisReply* reply);
  void Begin();
  void OnStatistics(absl::string_view statistics, BootTime asked_at);
  void End(View view);

  Connection& connection_;
  const Clock& clock_;
  const OnView on_view_;
  View view_;
  bool connection_is_new_ = true;
  bool polling_ = false;
  bool poll_again_ = false;
  std::vector<std::function<void()>> after_this_poll_;
  std::vector<std::function<void()>> after_next_poll_;
};

}  // namespace holdfast::redis
