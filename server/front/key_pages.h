// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <set>
#include <string>
#include <vector>

#include "src/engine/api/commands.h"

namespace holdfast::server {

// Steps through a listing of keys. The store lists only locked keys. With `include_awaited`, the
// keys that had waiters at the start and that the store did not list are then read one by one.
class KeyPages {
 public:
  KeyPages(std::string ns, std::string prefix, bool include_awaited)
      : ns_(std::move(ns)), prefix_(std::move(prefix)), include_awaited_(include_awaited) {}

  // The command for the next page. Its answer goes to Take.
  engine::List Next(engine::CommandHead head) const;
  // Returns the keys to show.
  std::vector<engine::InspectAnswer> Take(engine::ListAnswer page);
  bool complete() const { return store_listed_ && awaited_.empty(); }

 private:
  const std::string ns_;
  const std::string prefix_;
  const bool include_awaited_;
  std::string cursor_;
  bool store_listed_ = false;
  std::set<std::string> awaited_;  // not listed yet
};

}  // namespace holdfast::server
