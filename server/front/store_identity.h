// SPDX-License-Identifier: Apache-2.0
//
// Tells whether a resumed session comes from a daemon on the same store (SessionOpened.store_id).
//
// The question arises when the store lacks a hold, perhaps because it has lost its data. So the id
// cannot be stored there. It is a list of digests instead: one for each configured server, and one
// for each of the latest server processes that answered. Two ids match if they share a digest.
#pragma once

#include <deque>
#include <mutex>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"

namespace holdfast::server {

// Thread-safe.
class StoreIdentity {
 public:
  // `url` is Store::Describe(). `host` tells apart paths and loopback addresses of different hosts.
  void Configure(absl::string_view url, absl::string_view redis_prefix, absl::string_view host);
  // StoreEvent::server_id. It may come before Configure().
  void NoteServer(absl::string_view server_id);

  std::string Encode() const;
  bool Matches(absl::string_view encoded) const;

 private:
  void Update();

  mutable std::mutex mutex_;
  // Guarded by mutex_.
  std::string scope_;  // what separates stores on one server: database, schema, prefix
  std::vector<std::string> addresses_;
  std::deque<std::string> server_ids_;
  std::string encoded_;
};

}  // namespace holdfast::server
