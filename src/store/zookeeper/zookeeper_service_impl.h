// SPDX-License-Identifier: Apache-2.0
//
// The class behind zookeeper_service.h, which keeps the versioned store's records in ZooKeeper.
// zookeeper_service.cc has the sessions and the periodic upkeep, and zookeeper_requests.cc serves
// the store's requests.
//
// A transaction that is in flight when its session breaks may still be applied later. To prevent
// that, each transaction that changes a record checks a fence: a node of its session, which the
// next session deletes before it sends anything else.
#pragma once

#include <deque>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "src/store/cluster_pin.h"
#include "src/store/uv_timer.h"
#include "src/store/versioned/audience.h"
#include "src/store/zookeeper/connection.h"
#include "src/store/zookeeper/event_log.h"
#include "src/store/zookeeper/leader_clock.h"
#include "src/store/zookeeper/listing.h"
#include "src/store/zookeeper/paths.h"
#include "src/store/zookeeper/revision_ages.h"
#include "src/store/zookeeper/witness.h"
#include "src/store/zookeeper/zookeeper_service.h"

namespace holdfast::zookeeper {

class ZooKeeperService final : public versioned::RecordService, private Connection::Owner {
 public:
  ZooKeeperService(const ZooKeeperUrl& url, const ZooKeeperServiceOptions& options,
                   uv_loop_t* loop);
  ~ZooKeeperService() override { Stop(); }

  absl::Status Start(versioned::ServiceListener* listener) override;
  void Commit(versioned::Change change, versioned::OnReply on_reply) override;
  void Read(const KeyName& name, versioned::OnReply on_reply) override;
  void Watch(const KeyName& name, versioned::OnReply on_reply) override;
  void Unwatch(const KeyName& name) override;
  void DeferChanges(const KeyName& name, absl::Duration time) override;
  void List(const std::string& ns, const std::string& prefix, const std::string& cursor,
            std::function<void(versioned::Page)> on_page) override;
  void Publish(std::string news, versioned::OnReply on_reply) override;
  void Listen(versioned::OnReply on_reply) override;
  void SetWatches(const std::vector<WatchOp>& watches) override {
    own_watches_ = versioned::EncodeWatches(watches);
  }
  bool MayBeWatched(const KeyName& name) const override { return listeners_.Covers(name); }
  void Unlisten() override;
  void Beat(const std::string& daemon) override;
  void ReadBeats(
      std::function<void(std::vector<std::pair<std::string, int64_t>>)> on_beats) override;
  void Flush() override;
  std::string Describe() const override { return description_; }
  void Stop() override;

 private:
  struct Write {
    versioned::Change change;
    versioned::OnReply on_reply;
    int tries = 0;
  };
  using WritePtr = std::shared_ptr<Write>;
  // A request that waits for the next Flush(). It is called with null if there is no session.
  using Request = std::function<void(Session* session)>;
  struct Watched {
    KeyName name;
    versioned::Version reported = {};
    BootTime deferred_until = {};
  };

  // What a new session finds out.
  struct Opening {
    Answer fence;  // the code is also that of the first folder that cannot be read
    Answer witness = {.code = ZNONODE};
    bool old_fence_is_gone = true;
    size_t members = 1;
    std::string data_id;  // differs between ensembles, and after the folders are recreated
  };

  // ---- zookeeper_service.cc
  void OnConnected() override { Open(/*made_folders=*/false); }
  void OnDisconnected(const std::string& why) override;
  void OnNodeChanged(const std::string& path) override;
  void Open(bool made_folders);
  void OnOpened(const Opening& opening, bool made_folders);
  void Up(int64_t revision);
  void MakeFolders();
  void SendQueued(Session* session);
  void Run(Session* session, Transaction transaction, OnOutcome on_outcome);
  // Ensures that the session's later reads see every write that is committed by now.
  void CatchUp(Session* session);
  // Ends the session, because its fence is gone or about to be.
  void LoseSession();
  std::string NewId() const;
  versioned::Reply Unreachable() const;
  // The periodic work: learns the latest revision, trims old watch events, and deletes expired
  // records.
  void OnUpkeep();
  // These read and rewrite the clock node, which gives even an idle daemon recent revisions and
  // leader times.
  void ReadClock();
  void WriteClock();
  void DeleteExpiredRecords();

  // ---- zookeeper_requests.cc
  void Send(Session* session, const WritePtr& write);
  void OnWritten(const WritePtr& write, const versioned::Version& next, const Outcome& outcome);
  void MakeFoldersOf(const WritePtr& write);
  // Reads a record. With `watch`, also watches it for one change.
  void ReadRecord(Session* session, const std::string& path, bool watch,
                  const versioned::OnReply& on_reply);
  void RemoveUnusedWatch(const std::string& path);
  void OnRecordEvent(const std::string& path);
  void ReadDeferred();
  versioned::Snapshot SnapshotOf(const std::string& data, const struct Stat& stat, BootTime asked);
  void StoreWatches(Session* session);
  void ReadListeners();

  const Paths paths_;
  const std::string description_;
  const Clock* const clock_;
  const std::function<uint64_t()> random_;
  const absl::Duration upkeep_interval_;
  versioned::ServiceListener* listener_ = nullptr;
  ClusterPin pin_;  // keeps this daemon on one ensemble
  Witness witness_;
  Connection connection_;
  UvTimer upkeep_;
  UvTimer late_flush_;
  UvTimer deferral_;

  bool up_ = false;
  bool stopped_ = false;
  std::string fence_;      // of this session
  std::string old_fence_;  // the previous session's, until it is known to be deleted
  std::string why_down_ = "not connected to ZooKeeper yet";
  std::set<std::string> reported_reasons_;  // since the service was last up
  std::vector<Request> changes_;
  std::vector<Request> reads_;
  bool caught_up_ = false;  // by a transaction in this flush

  LeaderClock leader_clock_;

  // Of this session.
  RevisionAges ages_;
  absl::flat_hash_map<std::string, Watched> watched_;    // by path
  std::set<std::pair<BootTime, std::string>> deferred_;  // changed records, and when to read them
  EventReader reader_;
  std::optional<EventPublisher> publisher_;
  std::string listening_;  // this daemon's listener node; empty: not listening
  std::string own_watches_;
  std::string stored_watches_;     // the data of that node
  versioned::Audience listeners_;  // by their nodes
  std::optional<bool> audience_;   // whether any daemon has watches, as last reported
  absl::flat_hash_map<std::string, std::string> heartbeat_nodes_;  // by daemon
  int64_t heartbeat_number_ = 0;
  int64_t clock_seen_ = 0;               // the revision of the clock node, as last seen
  std::vector<std::string> namespaces_;  // those that the upkeep has yet to scan
  std::string upkeep_cursor_;
};

// The kFailed reply for one of ZOO_ERRORS, with a message for clients.
versioned::Reply Failed(int code);
inline bool IsUnreachable(int code) {
  return code == ZCONNECTIONLOSS || code == ZCLOSING || code == ZOPERATIONTIMEOUT ||
         code == ZSESSIONEXPIRED || code == ZSESSIONMOVED || code == ZINVALIDSTATE ||
         code == ZAUTHFAILED || code == ZRUNTIMEINCONSISTENCY;
}

}  // namespace holdfast::zookeeper
