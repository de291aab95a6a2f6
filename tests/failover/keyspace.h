// SPDX-License-Identifier: Apache-2.0
//
// The data of a simulated server, with the commands that the store and its scripts use. It is a
// value, so replication and snapshots are copies.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "tests/failover/resp.h"

namespace holdfast::failover {

class Keyspace {
 public:
  // Whether Run() knows the command. Its first argument is then a key.
  static bool Knows(const std::string& command);
  static bool Writes(const std::string& command);

  Value Run(const Args& args, int64_t now_ms);
  bool Has(const std::string& key, int64_t now_ms) const { return Find(key, now_ms) != nullptr; }
  std::vector<std::string> KeysOf(int slot) const;
  void RemoveIf(const std::function<bool(const std::string& key, bool expires)>& which);
  // Replaces the key in `target`.
  void MoveTo(const std::string& key, Keyspace* target);

 private:
  struct Entry {
    std::string type;
    // A sorted set has its scores here, and a string its value under the empty name.
    std::map<std::string, std::string> fields;
    std::optional<int64_t> expires_ms;
  };

  const Entry* Find(const std::string& key, int64_t now_ms) const;
  static Value Read(const Args& args, const Entry& entry, int64_t now_ms);
  static Value ReadSorted(const Args& args, const Entry& entry);
  static Value Write(const Args& args, Entry& entry, int64_t now_ms);

  std::map<std::string, std::shared_ptr<const Entry>> entries_;  // shared between copies
};

}  // namespace holdfast::failover
