// SPDX-License-Identifier: Apache-2.0
//
// Implements the directory (src/store/directory.h), the tables in which daemons describe themselves
// and their clients to each other, on the servers of a Redlock.
#pragma once

#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "src/store/directory.h"

namespace holdfast::redlock {

// A request goes to all servers. It succeeds once a majority has succeeded, or once all have
// responded and one has succeeded. Of an entry's copies the newest counts. The copies of a log are
// merged instead, because a server that has restarted has only the newest lines.
class QuorumDirectory final : public Directory {
 public:
  // `server` outlives it.
  void Add(Directory* server) { servers_.push_back(server); }

  void Write(Change change, OnDone done) override;
  void Get(Table table, std::vector<std::string> names, OnEntries done) override;
  void List(Table table, OnEntries done) override;

 private:
  void AskAll(Table table, const std::function<void(Directory&, OnEntries)>& ask, OnEntries done);

  std::vector<Directory*> servers_;
};

}  // namespace holdfast::redlock
