// SPDX-License-Identifier: Apache-2.0
//
// Collects a daemon's requests into batches (sql/exchange.sql) and delivers their results, so that
// many requests share one round trip. At most one batch of writes and one of reads are in flight.
// Their results must be delivered in the order in which they ran.
//
// It has no connection and no clock. The caller runs the statement from TakeBatch(), and passes the
// resulting row to Deliver(), which calls each request's callback.
#pragma once

#include <list>
#include <optional>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "src/store/postgres/registration.h"
#include "src/store/postgres/statement.h"
#include "src/store/versioned/record_service.h"

namespace holdfast::postgres {

versioned::Snapshot SnapshotOf(int64_t revision, std::string value, int64_t age_ms);

class Exchange {
 public:
  enum class Batch { kWrites, kReads };

  // The pointers outlive it.
  Exchange(const std::string& schema, Registration* registration,
           versioned::ServiceListener* listener);

  // As in RecordService.
  void Commit(versioned::Change change, versioned::OnReply on_reply);
  void SetWatches(const std::vector<WatchOp>& watches) { watches_ = watches; }
  // The row names under which those watches are registered in the table holdfast.watches.
  std::vector<std::string> WatchRows() const;
  void Publish(std::string events, versioned::OnReply on_reply);
  void Read(const KeyName& name, versioned::OnReply on_reply);
  void Watch(const KeyName& name, versioned::OnReply on_reply);
  void Unwatch(const KeyName& name);
  // Asks for a batch of reads even if it is empty, to fetch this daemon's inbox: the watch events
  // and the names of changed records that writers have left for it.
  void Poll() { poll_ = true; }
  // Asks for a batch of writes even if it is empty, to stay registered.
  void Touch() { touch_ = true; }

  bool has_writes() const { return touch_ || !queued_.writes.empty(); }
  bool has_reads() const;
  bool has_work() const { return has_writes() || has_reads(); }
  // The earliest Change::due of the writes that wait.
  BootTime due() const;
  // Writes and reads alternate, unless `writes_first` is set.
  Batch NextBatch(bool writes_first) const;
  // Begins a batch. Deliver, Refuse or Reset ends it.
  Statement TakeBatch(Batch kind, int64_t unix_ms);
  // `listening`: whether the listener wants watch events.
  void Deliver(Batch kind, const Rows& row, bool listening);
  // Whether Refuse() may end this batch. Not if it begins a watch: the store would miss changes,
  // so it needs a new connection instead.
  bool can_refuse(Batch kind) const;
  // The server has rejected the batch: fails only its requests.
  void Refuse(Batch kind, const StoreFailure& failure);
  // The connection is gone: fails all requests and forgets the watches.
  void Reset(const StoreFailure& failure);

 private:
  struct Write {
    std::string name;
    versioned::Change change;
    versioned::OnReply on_reply;
    // `audience_` was true when it was queued, so it carries its watch events, if there are any.
    bool knew_audience = false;
  };
  struct Publication {
    std::string events;
    versioned::OnReply on_reply;
  };
  struct Lookup {
    std::string name;
    bool watch = false;
    versioned::OnReply on_reply;
  };
  struct Requests {
    std::list<Write> writes;
    std::list<Publication> publications;
    std::list<Lookup> lookups;
    absl::flat_hash_set<std::string> unwatched;
  };
  using Snapshots = absl::flat_hash_map<std::string, versioned::Snapshot>;

  Requests EndBatch(Batch kind);
  Statement TakeWrites(int64_t unix_ms);
  Statement TakeReads();
  void NoteSerial(const Rows& row);
  Snapshots NoteRecords(const Rows& row);
  void DeliverWrites(const Requests& batch, const Rows& row, Snapshots& found, bool listening);
  void DeliverReads(const Requests& batch, const Rows& row, Snapshots& found, bool listening);
  static void Fail(const Requests& requests, const StoreFailure& failure);

  const std::string write_sql_;
  const std::string read_sql_;
  Registration& registration_;
  versioned::ServiceListener& listener_;
  Requests queued_;
  Requests batch_;
  absl::flat_hash_set<std::string> watched_;
  std::vector<WatchOp> watches_;  // empty: all keys
  std::optional<bool> audience_;  // whether any daemon wants watch events, as last reported
  bool poll_ = false;
  bool touch_ = false;
  bool wrote_last_ = false;
  // One row that another session locks fails a whole batch, so renewals are retried by themselves.
  bool renewals_alone_ = false;
};

}  // namespace holdfast::postgres
