// SPDX-License-Identifier: Apache-2.0
//
// Implements the directory (src/store/directory.h), the tables of expiring entries in which daemons
// describe themselves and their clients to each other.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "src/store/directory.h"
#include "src/store/redis/net/connection.h"
#include "src/store/redis/protocol/key_layout.h"

namespace holdfast::redis {

// The directory on one Redis primary (directory.lua). In a cluster all tables share a slot.
class RedisDirectory final : public Directory {
 public:
  // Part of the stored format.
  static constexpr int kClusterSlot = 1024;

  // `connection` returns the primary's, or null while that is down. `on_error` is called when the
  // server responds with an error, which may be a redirection.
  RedisDirectory(
      KeyLayout layout, std::function<Connection*()> connection,
      std::function<void()> on_error = [] {});

  void Write(Change change, OnDone done) override;
  void Get(Table table, std::vector<std::string> names, OnEntries done) override;
  void List(Table table, OnEntries done) override;

 private:
  using OnReply = std::function<void(absl::StatusOr<const redisReply*>)>;
  // By name, because a scan can return an entry twice.
  using Found = std::map<std::string, Entry>;

  void Call(Table table, const std::vector<std::string>& arguments, const OnReply& on_reply);
  // Goes on scanning for as long as the response has a cursor.
  void Read(Table table, const std::vector<std::string>& arguments, std::shared_ptr<Found> found,
            OnEntries done);

  const KeyLayout layout_;
  const std::function<Connection*()> connection_;
  const std::function<void()> on_error_;
  std::string script_;
};

}  // namespace holdfast::redis
