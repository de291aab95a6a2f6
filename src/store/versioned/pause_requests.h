// SPDX-License-Identifier: Apache-2.0
//
// How a daemon that keeps losing the compare-and-swap of a key asks the winners to pause
// (contention.h). It cannot write to the key's record, so it creates a record of its own, which
// cannot conflict. Daemons that write to busy keys list these requests now and then. One that finds
// a request for a key of its own removes it, and writes the pause into the key's record.
//
// A request may be lost, late or served twice. That only delays writes.
#pragma once

#include <functional>
#include <string>

#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "src/store/versioned/record_service.h"

namespace holdfast::versioned {

class PauseRequests {
 public:
  using OnRequest = std::function<void(const KeyName& name, absl::Duration length)>;

  // `service` outlives it. `on_request` is called for keys that this daemon has written lately.
  PauseRequests(RecordService* service, OnRequest on_request)
      : service_(*service), on_request_(std::move(on_request)) {}

  void Ask(const KeyName& name, absl::Duration length);
  // After each successful write. Keys that are used once cause no listing.
  void NoteWrite(const KeyName& name, bool had_conflict, BootTime now);

 private:
  struct Writes {
    int count = 0;
    BootTime last;
  };

  void ListFrom(const std::string& cursor, int pages_left);
  void Commit(Change change);

  RecordService& service_;
  const OnRequest on_request_;
  absl::flat_hash_map<KeyName, Writes> writes_;  // since the last listing
  int busy_writes_ = 0;                          // steady ones count several times
  bool is_listing_ = false;
  BootTime next_listing_;
  absl::flat_hash_set<KeyName> in_flight_;  // a service takes one change of a record at a time
};

}  // namespace holdfast::versioned
