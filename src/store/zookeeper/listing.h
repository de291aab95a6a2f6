// SPDX-License-Identifier: Apache-2.0
//
// Lists one page of a namespace's records in ZooKeeper. ZooKeeper returns all children of a node at
// once, and without their data. So the records are spread over parent nodes called shards
// (paths.h). A page lists a few shards, and then reads as many of their records as fit.
#pragma once

#include <cstddef>
#include <functional>
#include <string>
#include <vector>

#include "src/store/zookeeper/session.h"

namespace holdfast::zookeeper {

struct ListingRequest {
  std::string folder;  // the namespace's
  std::string prefix;  // of keys
  std::string cursor;  // empty, or the previous page's `next_cursor`
  size_t max_records;
  size_t max_shards;  // to list for one page
};

struct FoundRecord {
  std::string path;
  std::string key;
  std::string data;
  struct Stat stat;
};

struct FoundPage {
  int code = ZOK;
  std::vector<FoundRecord> records = {};
  std::string next_cursor = {};  // empty on the last page
};

// `session` must live until `on_page` is called.
void ListRecords(Session* session, ListingRequest request, std::function<void(FoundPage)> on_page);

}  // namespace holdfast::zookeeper
