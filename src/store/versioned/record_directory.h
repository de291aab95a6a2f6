// SPDX-License-Identifier: Apache-2.0
//
// Implements the directory (src/store/directory.h), the tables in which daemons describe themselves
// and their clients to each other, on etcd, ZooKeeper and PostgreSQL. Each entry is a record of the
// RecordService, and each table a namespace that no client can name.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "src/store/directory.h"
#include "src/store/versioned/record_service.h"

namespace holdfast::versioned {

class RecordDirectory final : public Directory {
 public:
  // `service` outlives it.
  explicit RecordDirectory(RecordService* service) : service_(*service) {}

  void Write(Change change, OnDone done) override;
  void Get(Table table, std::vector<std::string> names, OnEntries done) override;
  void List(Table table, OnEntries done) override;

 private:
  // A service takes one request at a time for each name. A task ends by calling Next().
  void Enqueue(const KeyName& name, std::function<void()> task);
  void Next(const KeyName& name);
  // Applies `change` to the record as it was last `seen`, and again after each conflict.
  void Commit(const KeyName& name, const Change& change, const Snapshot& seen, int attempts,
              const OnDone& done);
  void ListFrom(const std::string& ns, const std::string& cursor,
                const std::shared_ptr<std::vector<Entry>>& found, const OnEntries& done);

  RecordService& service_;
  absl::flat_hash_map<KeyName, std::deque<std::function<void()>>> waiting_;  // by busy name
  // The versions of recent puts, so that the next put of an entry needs no second attempt.
  absl::flat_hash_map<KeyName, Version> written_;
};

}  // namespace holdfast::versioned
