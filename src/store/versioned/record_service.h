// SPDX-License-Identifier: Apache-2.0
//
// What the store over versioned records (versioned_store.h) needs of a service such as ZooKeeper,
// etcd or PostgreSQL: a record for each key, written only where nobody else wrote since it was
// read. What the records say is the store's business, and so are all rules of locks.
//
//   service->Commit({.name = name, .expected = seen.version, .value = "..."}, [](Reply reply)
//   {...});
//
// A service promises:
//  * Atomic: a Change is carried out wholly where the record has the expected version, else not at
//    all. No two states of a record, over its removal too, have the same version.
//  * Linearizable: an answer is true of some moment between the request and the answer.
//  * Durable: what was answered kDone is not forgotten, whichever servers fail, before `keep` is
//  over.
//  * Fenced: once OnServiceUp was called, nothing that was in flight before is carried out any
//  more.
//  * News of a Change are published in the same step with it. They come in the order of each
//    record's steps, and what is asked for after an answer comes after what that had published.
//    Some may be lost: then OnNewsMissed comes in their place.
//
// Each request is answered once, never from within the call that asks; after OnServiceDown, which
// comes when all in flight were answered kFailed, requests are answered kUnreachable at once.
// Requests are independent of each other and may be carried out in any order, but for those for one
// name: the store has no more than one of them in flight, apart from a Watch and from a Read whose
// answer it will ignore.
//
// Threading: all calls and callbacks on the thread of the loop that the service was made for.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "src/base/clock.h"
#include "src/base/names.h"
#include "src/base/store_types.h"

namespace holdfast::versioned {

// Names one state of a record.
struct Version {
  // Of the write that made it: each write to the service, of whatever record, has a greater one.
  // Below 2^49. 0: there is no record.
  int64_t revision = 0;
  // Whatever else the service needs to know this state again.
  std::string tag = {};
  bool exists() const { return revision != 0; }
  friend bool operator==(const Version&, const Version&) = default;
};

struct Snapshot {
  Version version = {};
  std::string value = {};  // empty: there is no record
  // A revision at which that was so, by which later states can be told from earlier ones; 0:
  // unknown.
  int64_t as_of = 0;
  // At least so long before the request this state was written. It saves whoever sees a record for
  // the first time waiting for all that it says; 0 is always right.
  absl::Duration age = {};
  // The same by the wall clock of the service, which may have been set. 0: unknown.
  absl::Duration wall_age = {};
  // For a service that needs another request to learn `age`: the state was written no later than
  // `written_after` after the service started its timer number `timer`. 0: there is none.
  int64_t timer = 0;
  absl::Duration written_after = {};
};

// The record that stops all grants after a loss of data (grace_record.h). Its value is the length
// of the pause in ms. A service that detects losses by itself may write it. No namespace begins
// with '!'.
inline KeyName GraceRecordName() { return {"!grace", "store"}; }

struct Owner {
  int64_t token = 0;  // from 1 to 15: revision * 16 + token - 1, by the revision of the write
  absl::Duration lease;
  // Set in a grace period, when a stored token may be stale: this write is its holder's.
  bool confirmed = false;
};

struct Change {
  KeyName name;
  Version expected;
  std::string value;  // empty: the record is removed
  // The service may forget the record after that, and not earlier.
  absl::Duration keep;
  std::string news = {};  // empty: none
  // For a service that lets applications check a token and pin the key's owners meanwhile.
  std::vector<Owner> owners = {};
  bool new_owner = false;
  // Set if a renewal depends on it. A slow service puts off other work to answer by then.
  BootTime due = BootTime::Infinite();
  bool renews() const { return !due.is_infinite(); }
};

struct Reply {
  enum class Kind {
    kDone,      // of a Change: `now` has the new version, and no value
    kConflict,  // the record is as `now` says
    kPinned,    // of a Change with `new_owner`: the record is as expected, but pinned; nothing
                // changed
    kFailed,    // `failure`
  };
  Kind kind = Kind::kDone;
  Snapshot now = {};
  StoreFailure failure = {};
};
using OnReply = std::function<void(Reply)>;

struct Page {
  std::vector<std::pair<KeyName, Snapshot>> records;
  std::string next_cursor;  // empty: that was all
  bool failed = false;
  StoreFailure failure = {};
};

class ServiceListener {
 public:
  virtual ~ServiceListener() = default;
  // Comes right before OnServiceUp, from a service whose data can be restored or replaced.
  // `revision`: of a write that the new connection has just made. `replaced`: the service knows
  // that this is other data.
  virtual void OnRevision(int64_t /*revision*/, bool /*replaced*/) {}
  // Comes right before OnServiceUp, from a service that detects losses by itself: what this daemon
  // wrote or saw may be gone. `why` is for the log.
  virtual void OnDataLost(const std::string& /*why*/) {}
  // Every few seconds, from a service that calls OnRevision: the data has reached this revision.
  virtual void OnProgress(int64_t /*revision*/) {}
  // `detail` is for the log.
  virtual void OnServiceUp(const std::string& detail) = 0;
  // Watches are gone, and so is Listen().
  virtual void OnServiceDown(const std::string& detail) = 0;
  // A record that is watched changed, maybe more than once; maybe by this service's own requests.
  virtual void OnRecordChanged(const KeyName& name, Snapshot now) = 0;
  // A hint from some services: another daemon has begun to watch a record to which this one added
  // the newest owner, and which it does not watch. It may come late, twice or never.
  virtual void OnRecordWanted(const KeyName& /*name*/) {}
  // `revision`: of the write that they came with, or any.
  virtual void OnNews(std::string news, int64_t revision) = 0;
  virtual void OnNewsMissed() = 0;
  // Whether somebody listens to news, in whichever daemon.
  virtual void OnAudience(bool listening) = 0;
};

class RecordService {
 public:
  virtual ~RecordService() = default;

  // As Store::Start: it begins to connect.
  virtual absl::Status Start(ServiceListener* listener) = 0;

  virtual void Commit(Change change, OnReply on_reply) = 0;
  // Answered kDone with `now`.
  virtual void Read(const KeyName& name, OnReply on_reply) = 0;
  // As Read; each change after the state that it answers is told by OnRecordChanged, until Unwatch.
  virtual void Watch(const KeyName& name, OnReply on_reply) = 0;
  virtual void Unwatch(const KeyName& name) = 0;
  // Records of `ns` whose keys begin with `prefix`, at most limits::kKeysPerListStep of them, in
  // any order. `cursor` is empty at first, then what the last page said.
  virtual void List(const std::string& ns, const std::string& prefix, const std::string& cursor,
                    std::function<void(Page)> on_page) = 0;

  // Whether the record would refuse a new owner with kPinned. It may answer from within the call.
  virtual void IsPinned(const KeyName& /*name*/, const std::function<void(bool)>& on_answer) {
    on_answer(false);
  }

  // Tells all who listen.
  virtual void Publish(std::string news, OnReply on_reply) = 0;
  // Hears news from the answer (kDone) on. That somebody listens counts for limits::kWatchSpan;
  // whoever goes on listening says so again every limits::kWatchRefresh.
  virtual void Listen(OnReply on_reply) = 0;
  virtual void Unlisten() = 0;
  // From the next Listen() on, this daemon needs only the news of these keys. Empty: of all keys.
  virtual void SetWatches(const std::vector<WatchOp>& /*watches*/) {}
  // False if the service knows that no listener needs the key's news.
  virtual bool MayBeWatched(const KeyName& /*name*/) const { return true; }

  // A sign of life of a daemon, which is forgotten by itself within a minute or so. Has no answer.
  virtual void Beat(const std::string& daemon) = 0;
  // Each daemon's sign, as a number that changes with it. Empty where that cannot be had.
  virtual void ReadBeats(
      std::function<void(std::vector<std::pair<std::string, int64_t>>)> on_beats) = 0;

  // Whether a request waits for a watched record. A service that has to poll does so more often.
  virtual void SetWaiting(bool /*waiting*/) {}

  // Sends what was asked for since the last call, at the end of each turn of the loop.
  virtual void Flush() = 0;
  // For the log and for people, without secrets.
  virtual std::string Describe() const = 0;
  // Closes connections. Nothing is answered after it; what was written stays.
  virtual void Stop() = 0;
};

}  // namespace holdfast::versioned
