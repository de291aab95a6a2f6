// SPDX-License-Identifier: Apache-2.0
//
// The interface between the versioned store (versioned_store.h) and a service such as etcd,
// ZooKeeper or PostgreSQL. The service keeps one opaque record for each key and changes it by
// compare-and-swap. The store owns the contents of the records and all lock rules.
//
// A service guarantees:
//  * Atomic: a Change is applied in full if the record has the expected version, and otherwise not
//    at all. No two states of a record have the same version, even if it was removed in between.
//  * Linearizable: a response was true at some moment between the request and the response.
//  * Durable: after kDone, the record survives any server failure until `keep` has passed.
//  * Fenced: after OnServiceUp, no Change from an earlier connection takes effect.
//  * Ordered events: the watch events ("news") of a Change are published atomically with it. They
//    arrive in the order of each record's writes, and before those of any request that is made
//    after the response. If some are lost, OnNewsMissed is called instead.
//
// Each request gets one response, never from within the call. When a connection breaks, the
// requests in flight get kFailed and then OnServiceDown is called. Later requests get kUnreachable
// at once.
//
// Requests may run in any order. The store therefore has at most one in flight for each name, not
// counting a Watch, or a Read whose response it will ignore.
//
// Threading: all calls and callbacks are on the thread of the service's loop.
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

// Identifies one state of a record.
struct Version {
  // The revision of the write that produced this state. It increases with each write to any record,
  // and is below 2^49. 0: there is no record.
  int64_t revision = 0;
  // Anything else that the service needs to recognize this state.
  std::string tag = {};
  bool exists() const { return revision != 0; }
  friend bool operator==(const Version&, const Version&) = default;
};

struct Snapshot {
  Version version = {};
  std::string value = {};  // empty: there is no record
  // A revision at which the record had this state. It orders snapshots that arrive out of order. 0:
  // unknown.
  int64_t as_of = 0;
  // A lower bound of the time between the write and the response. With it, a daemon that sees a
  // record for the first time need not wait for its full leases. 0 is always safe.
  absl::Duration age = {};
  // The age by the service's wall clock, which may have jumped. 0: unknown.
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

// A current owner of the key, for a service that lets applications check fencing tokens.
struct Owner {
  int64_t token = 0;  // from 1 to 15: a placeholder (batch_tokens.h)
  absl::Duration lease;
  // Set in a grace period, when a stored token may be stale, if this write comes from its holder.
  bool confirmed = false;
};

// A compare-and-swap of one record.
struct Change {
  KeyName name;
  Version expected;
  std::string value;  // empty: the record is removed
  // The service must keep the record for this long, and may drop it afterwards.
  absl::Duration keep;
  std::string news = {};  // encoded watch events; may be empty
  // For a service that lets an application's transaction check a token. Until that transaction
  // ends, the record is pinned: it can get no new owner.
  std::vector<Owner> owners = {};
  bool new_owner = false;
  // Set if a renewal depends on it. A slow service defers other work to respond by then.
  BootTime due = BootTime::Infinite();
  // Watching daemons, by the names of their heartbeats, that may learn of this write a second late.
  std::vector<SharedText> unconcerned = {};
  bool renews() const { return !due.is_infinite(); }
};

struct Reply {
  enum class Kind {
    kDone,      // for a Change, `now` has the new version and no value
    kConflict,  // the version differs; `now` is the current state
    kPinned,    // a Change with `new_owner` found the record pinned; nothing changed
    kFailed,    // `failure`
  };
  Kind kind = Kind::kDone;
  Snapshot now = {};
  StoreFailure failure = {};
};
using OnReply = std::function<void(Reply)>;

struct Page {
  std::vector<std::pair<KeyName, Snapshot>> records;
  std::string next_cursor;  // empty on the last page
  bool failed = false;
  StoreFailure failure = {};
};

class ServiceListener {
 public:
  virtual ~ServiceListener() = default;
  // Comes right before OnServiceUp, from a service whose data can be restored or replaced.
  // `revision`: of a write that the new connection has just made. `replaced`: the service knows
  // that this is other data, or that an acknowledged write is gone (witness_term.h).
  virtual void OnRevision(int64_t /*revision*/, bool /*replaced*/) {}
  // Comes right before OnServiceUp, from a service that detects losses by itself: what this daemon
  // wrote or saw may be gone. `why` is for the log.
  virtual void OnDataLost(const std::string& /*why*/) {}
  // From a service with a roster (src/store/roster.h), before OnServiceUp and later. Until a call
  // with BootTime(), this daemon may only resume, renew and release. `until` is an estimate.
  virtual void OnUnconfirmed(BootTime /*until*/) {}
  // From the same, before OnServiceUp. Holds from before `revision` may have been renewed in lost
  // writes, so they keep their keys until that time unless their clients release them.
  virtual void OnProtected(int64_t /*revision*/, BootTime /*until*/) {}
  // Every few seconds, from a service that calls OnRevision: the data has reached this revision.
  virtual void OnProgress(int64_t /*revision*/) {}
  // `detail` is for the log.
  virtual void OnServiceUp(const std::string& detail) = 0;
  // All watches and Listen() have ended.
  virtual void OnServiceDown(const std::string& detail) = 0;
  // A watched record has changed once or more, possibly by this daemon's own requests.
  virtual void OnRecordChanged(const KeyName& name, Snapshot now) = 0;
  // A hint from some services: another daemon has begun to watch a record to which this one added
  // the newest owner, and which it does not watch. It may come late, twice or never.
  virtual void OnRecordWanted(const KeyName& /*name*/) {}
  // Encoded watch events. `revision` is that of their write, and arbitrary after Publish().
  virtual void OnNews(std::string news, int64_t revision) = 0;
  virtual void OnNewsMissed() = 0;
  // Reports whether any daemon listens for watch events.
  virtual void OnAudience(bool listening) = 0;
};

class RecordService {
 public:
  virtual ~RecordService() = default;

  // Begins to connect, as Store::Start does.
  virtual absl::Status Start(ServiceListener* listener) = 0;

  virtual void Commit(Change change, OnReply on_reply) = 0;
  // Responds with kDone and the current state.
  virtual void Read(const KeyName& name, OnReply on_reply) = 0;
  // Reads the record, and reports each later change with OnRecordChanged until Unwatch.
  virtual void Watch(const KeyName& name, OnReply on_reply) = 0;
  virtual void Unwatch(const KeyName& name) = 0;
  // A hint for a service in which each report costs a request: changes of this watched record need
  // not be reported before `time` has passed. It replaces an earlier hint.
  virtual void DeferChanges(const KeyName& /*name*/, absl::Duration /*time*/) {}
  // Lists up to limits::kKeysPerListStep records of `ns` whose keys begin with `prefix`, in any
  // order. `cursor` is empty for the first page, and then the previous page's `next_cursor`.
  virtual void List(const std::string& ns, const std::string& prefix, const std::string& cursor,
                    std::function<void(Page)> on_page) = 0;

  // Whether the record would refuse a new owner with kPinned. It may respond from within the call.
  virtual void IsPinned(const KeyName& /*name*/, const std::function<void(bool)>& on_answer) {
    on_answer(false);
  }

  // Sends watch events to all listening daemons, without a change of a record.
  virtual void Publish(std::string news, OnReply on_reply) = 0;
  // Delivers watch events from the kDone response on. The registration lasts for
  // limits::kWatchSpan, so repeat the call every limits::kWatchRefresh.
  virtual void Listen(OnReply on_reply) = 0;
  virtual void Unlisten() = 0;
  // From the next Listen() on, this daemon needs only the events of these keys. Empty: of all keys.
  virtual void SetWatches(const std::vector<WatchOp>& /*watches*/) {}
  // False if the service knows that no listener needs the key's events.
  virtual bool MayBeWatched(const KeyName& /*name*/) const { return true; }

  // Writes a daemon's heartbeat, which expires within about a minute. It has no response.
  virtual void Beat(const std::string& daemon) = 0;
  // Returns a number for each daemon that changes with each heartbeat. Empty if the read fails.
  virtual void ReadBeats(
      std::function<void(std::vector<std::pair<std::string, int64_t>>)> on_beats) = 0;

  // Whether a request waits for a watched record. A service that has to poll does so more often.
  virtual void SetWaiting(bool /*waiting*/) {}

  // Sends the queued requests. Call it at the end of each loop iteration.
  virtual void Flush() = 0;
  // The URL without secrets, for logs and messages.
  virtual std::string Describe() const = 0;
  // Closes the connections. No callback follows, and the records stay.
  virtual void Stop() = 0;
};

}  // namespace holdfast::versioned
