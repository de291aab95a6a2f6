// SPDX-License-Identifier: Apache-2.0
//
// The inside of EngineLoop: the thread's life is in engine_loop.cc, its turns in engine_turn.cc.
#pragma once

#include <uv.h>

#include <atomic>
#include <chrono>
#include <functional>
#include <future>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "server/fleet/fleet.h"
#include "server/loop/command_queue.h"
#include "server/loop/engine_loop.h"
#include "server/loop/grace_log.h"
#include "server/loop/handover_log.h"
#include "server/loop/loop_snapshot.h"
#include "server/loop/loss_log.h"
#include "server/loop/revocation_audit.h"
#include "server/loop/shared_loop.h"
#include "server/loop/store_silence.h"
#include "server/loop/wait_policy.h"
#include "server/loop/write_probe.h"
#include "src/base/limits.h"
#include "src/engine/telemetry/telemetry.h"

namespace holdfast::server {

// Where they turn out to be fast, more.
inline constexpr size_t kFirstCommandsPerTurn = 128;
// So long at most nobody is served for it.
inline constexpr std::chrono::milliseconds kFirstConnection{500};

class EngineLoop::Impl final : public StoreListener {
 public:
  Impl(engine::EngineOptions options, StoreFactory make_store, IdSource* ids, const Clock& clock,
       Hooks hooks)
      : make_store_(std::move(make_store)),
        ids_(*ids),
        clock_(clock),
        hooks_(std::move(hooks)),
        queue_(limits::kMaxQueuedCommands),
        engine_(options, ids),
        commands_per_turn_(kFirstCommandsPerTurn) {}
  ~Impl() override { Stop(); }

  absl::Status Start();
  void Stop();
  void AwaitStore() { store_heard_of_.get_future().wait_for(kFirstConnection); }
  void Wake() { loop_.Wake(); }
  bool Post(Batch batch, bool always);
  void InTurn(std::function<void()> fn);
  void EndGrace() {
    InTurn([this] {
      if (engine_.status().grace_until > clock_.Now()) store_->EndGrace();
    });
  }
  LoopSnapshot TakeSnapshot() const;
  Fleet* fleet() { return fleet_.get(); }
  HandoverLog* handovers() { return handovers_.get(); }
  void HelpHere(bool helps);
  void WorkHere(bool alone, size_t together);
  void WakeForMore();
  bool HasWorkHere() { return posted_here_; }

  void OnStoreReply(StoreReply reply) override;
  void OnStoreEvent(StoreEvent event) override;
  void OnTogether(bool begins) override { told_at_ = begins ? clock_.Now() : BootTime::Infinite(); }

  std::atomic<uint64_t> next_channel{1};  // 0 is the engine's own
  std::atomic<uint64_t> turns{0};
  bool requires_first_grant = false;  // set before Start()
  std::string store_description;      // written before Start() returns

 private:
  BootTime ToldAt() const { return told_at_.is_infinite() ? clock_.Now() : told_at_; }
  bool WillAnswerSoon() const;
  void Run(std::promise<absl::Status>* started);
  absl::Status StartStore(uv_loop_t* loop);
  std::vector<std::function<void()>> HandedOver();
  // How many of so many commands are taken in one turn.
  size_t PartOf(size_t waiting) const;
  void TakeCommands();
  void TakePortion(const CommandQueue::Portion& portion, BootTime now);
  void MeasureTurn(BootTime now);
  void EndTurn();
  void TellTaken();
  void Deliver(std::vector<engine::Event>& events);
  void DeliverTo(uint64_t channel, absl::Span<engine::Event> events);
  void EndAllStreams();
  void NoticeServing(BootTime now);
  void ArmTimer(BootTime now);

  const StoreFactory make_store_;
  IdSource& ids_;
  const Clock& clock_;
  const Hooks hooks_;

  // Shared with the threads that post.
  CommandQueue queue_;
  std::mutex handed_over_mutex_;
  std::vector<std::function<void()>> handed_over_;  // guarded by it
  std::thread thread_;
  std::promise<void> store_heard_of_;
  SharedLoop loop_;
  std::atomic<size_t> unanswered_{0};          // requests of the store; changed in turns
  std::atomic<std::thread::id> helper_;        // the thread that called HelpHere()
  std::atomic<bool> posted_here_{false};       // by that one, and not worked off yet
  std::atomic<bool> store_is_distant_{false};  // by its latest round trip; changed in turns

  // That one's alone.
  size_t worth_waiting_ = 0;  // so many answers
  WaitPolicy wait_policy_;
  bool brings_answers_ = false;  // of the store, so it would wait for itself
  bool will_wait_ = false;       // it is in a turn, and will make the next one at once
  bool has_to_tell_ = false;     // of taken_, which was put off for that

  // Of who makes a turn.
  uv_timer_t timer_{};
  engine::Engine engine_;
  std::unique_ptr<Store> store_;
  std::optional<WriteProbe> probe_;
  std::optional<StoreSilence> silence_;
  std::optional<LossLog> loss_log_;
  GraceLog grace_log_;
  RevocationAudit revocations_{&engine_.telemetry().history.revocations};
  std::unique_ptr<Fleet> fleet_;            // may be null
  std::unique_ptr<HandoverLog> handovers_;  // null if there is no fleet
  std::string store_error_;                 // of the latest kDown
  absl::flat_hash_map<uint64_t, std::shared_ptr<EventSink>> sinks_;
  std::vector<CommandQueue::Portion> portions_;  // kept for its memory
  size_t commands_per_turn_;
  bool answers_at_once_ = false;  // the store, within Flush()
  bool full_turn_ = false;        // more commands wait than this turn took
  BootTime turn_began_ = BootTime::Infinite();
  BootTime asked_at_ = BootTime::Infinite();  // of the round trip that is being timed
  BootTime told_at_ = BootTime::Infinite();   // of what the store is telling together
  engine::Output out_;                        // kept for its memory
  std::vector<engine::Event> events_;         // of this turn
  std::vector<uint64_t> closed_;              // in this turn
  std::vector<uint64_t> taken_;               // the same, of batches that want to be told
  std::optional<engine::DrainDone> drained_;
  BootTime armed_for_ = BootTime::Infinite();
  std::optional<bool> serving_;
  bool in_grace_ = false;  // when `serving_` was last judged
  std::optional<bool> routable_;
  bool heard_of_store_ = false;
};

}  // namespace holdfast::server
