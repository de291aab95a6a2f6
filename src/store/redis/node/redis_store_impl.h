// SPDX-License-Identifier: Apache-2.0
//
// The Redis store itself: takes requests, groups them into script calls, turns
// answers into replies, and tells of ups, downs and grace.
#pragma once

#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "src/store/redis/failover/acknowledgements.h"
#include "src/store/redis/failover/clock_watch.h"
#include "src/store/redis/failover/opening.h"
#include "src/store/redis/failover/recent_changes.h"
#include "src/store/redis/failover/registration.h"
#include "src/store/redis/net/connection.h"
#include "src/store/redis/net/sentinels.h"
#include "src/store/redis/node/options.h"
#include "src/store/redis/protocol/codec.h"
#include "src/store/redis/protocol/known_records.h"
#include "src/store/redis/scripting/backlog.h"
#include "src/store/redis/scripting/crowd_memory.h"
#include "src/store/redis/scripting/pipeline.h"
#include "src/store/redis/watch/hold_ledger.h"
#include "src/store/redis/watch/subscriber.h"
#include "src/store/store.h"

namespace holdfast::redis {

// From this id on: what the store does once more after a failover.
inline constexpr uint64_t kRepeated = uint64_t{15} << 60;
// Why a grace period runs that a script has met.
inline constexpr char kDataIsAnother[] = "its data was lost, or is another server's";

class RedisStore : public Store,
                   protected Connection::Owner,
                   protected Pipeline::Host,
                   private Subscriber::Listener {
 public:
  RedisStore(RedisStoreOptions options, RedisUrl url, uv_loop_t* loop);
  ~RedisStore() override;

  absl::Status Start(StoreListener* listener) override;
  void Submit(StoreRequest request) override { queue_.push_back(std::move(request)); }
  void Flush() override;
  void EndGrace() override;
  std::string Describe() const override { return url_.Describe(); }
  void Stop() override;

 protected:
  // ---- What a node of a cluster does otherwise (cluster/node_store.h)
  // Each script call goes out through this.
  virtual void Send(std::unique_ptr<Command> command) { pipeline_.Send(std::move(command)); }
  void Encode(const Command& command, absl::string_view head, absl::string_view script,
              RespWriter* out) override {
    EncodeFor(command, marker_, layout_, head, script, out);
  }
  Pipeline::Verdict OnAnswer(std::unique_ptr<Command> command, const redisReply& reply) override;
  void OnLost(std::unique_ptr<Command> command, bool maybe_applied) override;
  void OnDisconnected(const std::string& why) override;
  // Comes before it is told on.
  virtual void OnHeard(const HeardNews&) {}

  // ---- And what it needs for that
  void EncodeFor(const Command& command, const std::string& marker, const KeyLayout& layout,
                 absl::string_view head, absl::string_view script, RespWriter* out);
  // The sign that somebody watches is there; `ever_since` it was last given.
  void OnWatchSaid(const Command& command, bool ever_since);
  // Another server of the cluster has told this.
  void HearFromElsewhere(const HeardNews& heard);
  // Request id 0, and those from kRepeated on, are the store's own.
  void Answer(uint64_t id, Result&& result);
  void AnswerUnreachable(uint64_t id, bool maybe_applied);
  void Emit(StoreEvent event);
  void Log(LogLevel level, absl::string_view message) const;
  // The greatest --max-lease among the daemons, as the store reports it.
  void NoteMaxLease(absl::Duration greatest);
  // What waits for replicas does not count.
  void RefuseUnacknowledged(const std::string& why);
  // Waiters of this daemon stand in lines: it has to give signs of life.
  void StandInLine(int slot);

  const RedisStoreOptions options_;
  const RedisUrl url_;
  const Clock& clock_;
  const std::unique_ptr<Sentinels> sentinels_;  // null: the URL names the server itself
  const KeyLayout layout_;
  StoreListener* listener_ = nullptr;  // null before Start() and after Stop()
  ScriptSet scripts_;
  Connection connection_;
  ClockWatch clock_watch_;
  Registration registration_;  // of a cluster's node: nothing comes of it
  Opening opening_;
  Pipeline pipeline_;
  Acknowledgements acknowledgements_;
  std::string life_;  // the daemon's, as its first place in a line said
  absl::flat_hash_map<int, BootTime> stands_until_;  // by slot; else there is one, kNoSlot

 private:
  Connection::Options ConnectionOptions() const;
  // To the server itself, wherever it is.
  Connection::Options ServerOptions() const;
  std::unique_ptr<Sentinels> MakeSentinels(uv_loop_t* loop);

  // The connection.
  void OnConnected() override;
  void OnOpened(absl::StatusOr<Opening::Outcome> outcome);
  void GoOn(const Opening::Outcome& opened);
  // What remains of the server's; the daemon's standing there may make it longer.
  void LearnGrace(absl::Duration remaining, const std::string& why);
  void TellGrace(const std::string& why);
  void OnGraceTimer();

  // The registry (redis_store_registry.cc). A cluster's node has none, and no early end of grace.
  bool has_registry() const { return url_.node.empty(); }
  void WriteEntry();
  void OnStanding();
  Pipeline::Verdict OnRegistryAnswer(std::unique_ptr<Command> command, const redisReply& reply);
  // Who holds what, and until when.
  void NoteChange(const StoreRequest& request, BootTime sent, const Result& result);
  void NoteReclaimed(const ReclaimedOp& op);
  // How the hold's record reads, if that is known; and as it was read or written now.
  KnownRecord KnownOf(const RenewOp& op) const;
  void LearnRecord(const RenewOp& op, const KnownRecord& record, Result* result);
  void SayReclaimed();
  void Forget(const Opening::Outcome& opened);
  void OnRepeated(uint64_t id, const Result& result);
  void ReleaseOnceMore();
  bool IsRefusedForNow(const StoreRequest& request);
  void SignOff();
  void WatchClock(int64_t server_ms, BootTime sent);

  // Requests going out.
  bool CanWait(const StoreRequest& request) const;
  bool HasRoom() const;
  void SendBacklog();
  void Dispatch(StoreRequest&& request);
  void AddToBatch(Script script, StoreRequest&& request);
  void SendBatch();
  // Of a call that goes out now.
  Expected Expect();
  void EncodeRenewals(const Command& command, const std::string& marker, const KeyLayout& layout,
                      RespWriter* out);
  void SendList(StoreRequest request);
  void OnBeatTimer();

  // Answers coming in.
  Pipeline::Verdict OnErrorAnswer(std::unique_ptr<Command> command, const redisReply& reply);
  Pipeline::Verdict OnApplyAnswer(std::unique_ptr<Command> command, const redisReply& reply);
  Pipeline::Verdict OnBeatAnswer(std::unique_ptr<Command> command, const redisReply& reply);
  Pipeline::Verdict OnForceAnswer(std::unique_ptr<Command> command, const redisReply& reply);
  Pipeline::Verdict OnRenewAnswer(std::unique_ptr<Command> command, const redisReply& reply);
  Pipeline::Verdict OnLookAnswer(std::unique_ptr<Command> command, const redisReply& reply);
  // Some of the holders of one key.
  Pipeline::Verdict OnPartAnswer(std::unique_ptr<Command> command, const redisReply& row);
  Pipeline::Verdict OnWatchAnswer(std::unique_ptr<Command> command, const redisReply& reply);
  void OnScanAnswer(StoreRequest request, const redisReply& reply);
  void AskWho() override;
  void GiveUp(const std::string& why) override { connection_.Break(why); }

  // Subscriptions.
  void OnSubscribed(uint64_t request_id) override {
    if (!OnWatchSubscribed(request_id)) Answer(request_id, Subscribed{});
  }
  void OnSubscriptionLost(uint64_t request_id) override;
  void OnWatchRefused(uint64_t request_id, const std::string& why) override;
  void OnWake(const KeyName& name, absl::string_view daemon) override;
  void OnForced(const KeyName& name, absl::string_view hold_id) override;

  // Watching (redis_store_watch.cc).
  void BeginWatch(StoreRequest request);
  void EndWatch();
  // The connection is over: whoever watches asks anew.
  void ForgetWatch();
  void WatchNewData();
  void LookAgain();
  bool OnWatchSubscribed(uint64_t request_id);
  void OnWatchTimer();
  void SayWatching();
  // Has the ledger know of holds that are there already, one listing after the other.
  void LookThrough(const WatchOp& op);
  void LookFurther();
  void OnOwnLook(const Result& result);
  void ArmLedger();
  void OnLedgerTimer();
  void OnNews(absl::string_view message) override;
  void OnNewsGap() override;
  void EmitNews(KeyNews news);
  void NoteAudience(bool watched);
  void Publish(const std::string& message);
  // Where something could not be told, everybody who watches is told that.
  void TellOfGaps();

  void Tell(uint64_t id, Result&& result);  // at once
  // Into the log, now and then: a server that can be reached and does not do what it is asked.
  void NoteRefusal(const StoreFailure& failure);
  Subscriber subscriber_;
  UvTimer grace_timer_;
  UvTimer beat_timer_;
  UvTimer watch_timer_;
  UvTimer ledger_timer_;
  UvTimer patience_timer_;
  StringPacker packer_;
  RenewalPackers renewal_packers_;

  bool started_ = false;
  bool up_ = false;
  std::string marker_;
  std::string down_detail_;
  BootTime refusal_logged_;
  absl::Duration greatest_max_lease_;
  BootTime grace_until_;  // the beginning of time: none is known
  BootTime server_grace_until_;
  // Opened, and about to be told so: it counts in a moment.
  std::optional<Opening::Outcome> opened_;
  uint64_t forgets_ = 0;  // how many kForgot were told
  BootTime held_until_;   // by any grant or renewal
  // After a loss of data: the engine has put back what its sessions hold; what else is under way to
  // that end; until when there may be leases that could not be put back.
  bool has_reclaimed_ = false;
  size_t repeating_ = 0;
  std::vector<BootTime> relied_until_;  // on each of those, by its id
  std::vector<ReleaseOp> released_;     // to be done once more when the grace is over
  BootTime rest_ends_;
  std::string repl_id_;
  bool has_replicas_ = false;
  std::optional<absl::Duration> leaves_;  // signing off: how long it will still hold something
  RecentChanges recent_changes_;
  bool has_granted_ = false;  // so somebody may hold something that an operator ends
  bool watching_ = false;
  bool watch_said_ = false;  // the state says that somebody watches, because we said so
  absl::flat_hash_map<uint64_t, StoreRequest> starting_watches_;  // not subscribed yet
  std::deque<ListOp> to_look_through_;
  std::vector<WatchOp> watched_;
  bool looks_again_ = false;
  HoldLedger ledger_;
  CrowdMemory crowds_;
  KnownRecords records_;    // of bare leases
  int64_t next_token_ = 0;  // as the last call expected it
  bool audience_ = false;   // somebody watches, as a script last said
  bool untold_ = false;     // something was not told
  std::vector<StoreRequest> queue_;
  std::vector<StoreRequest> flushing_;  // kept for its memory
  Backlog backlog_;                     // while the server has enough to do
  std::unique_ptr<Command> batch_;      // acquires and releases, or renewals, that go out together
  size_t unwritten_work_ = 0;           // of batches that the connection has not been told to write
};

}  // namespace holdfast::redis
