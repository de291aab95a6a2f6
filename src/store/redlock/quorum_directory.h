// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "src/store/directory.h"

namespace holdfast::redlock {

// A directory on several servers. A request goes to all of them and is answered once a majority has
// succeeded, or all have responded and one has. Of an entry's copies the newest counts, but the
// copies of a log are merged: a server that has restarted has only its newest lines.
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
