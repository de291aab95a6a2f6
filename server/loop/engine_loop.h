// SPDX-License-Identifier: Apache-2.0
//
// An engine and its store, the thread that keeps them going, and the way in and out.
//
//   loop.Start();                                     the thread runs, the store is started
//   loop.Post({channel, sink, {OpenSession{...}}});   from any thread; `sink` with the first batch
//   ... sink->Deliver(events)                         on the loop's thread
//   loop.Post({channel, nullptr, {ChannelClosed{channel}}});
//   loop.Stop();
//
// Work is done in turns. What was posted and what the store answered since the last turn goes to
// the engine; what comes out goes to the store, flushed once, and to the sinks, one call each. So a
// burst costs one wake-up, one write to the store and one message a stream, however many commands
// it has.
//
// One thread makes a turn at a time, and that need not be the loop's own: who posts a command may
// make the turn for it himself, because waking another thread takes longer than most turns do.
// "On the loop's thread" means: within a turn, whoever makes it.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "absl/container/inlined_vector.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "server/loop/byte_budget.h"
#include "src/base/clock.h"
#include "src/engine/api/commands.h"
#include "src/engine/engine.h"
#include "src/store/store.h"

struct uv_loop_s;

namespace holdfast::server {

class Fleet;
struct FleetReport;
struct LoopSnapshot;

// Where the events of one channel go.
class EventSink {
 public:
  virtual ~EventSink() = default;
  // Takes the events of one turn, in order; it may move them out. Called on the loop's thread, so
  // it must not block. False: the channel expects nothing more, the loop lets go of the sink.
  virtual bool Deliver(absl::Span<engine::Event> events) = 0;
  // All commands of a batch that asked for it (`tell_taken`) were taken, and what came of them at
  // once was delivered. Called on the loop's thread, unless the channel is over.
  virtual void OnTaken() {}
};

// Commands of one channel, in order.
struct Batch {
  uint64_t channel = 0;
  // Set with the first batch of a channel. Let go of when Deliver says so or at ChannelClosed.
  std::shared_ptr<EventSink> sink;
  absl::InlinedVector<engine::Command, 1> commands;
  // What takes turns with the commands of others; 0: the channel by itself. All batches of a
  // channel name the same one.
  uint64_t lane = 0;
  // What it costs while it waits: given back when the commands have all gone to the engine.
  HeldBytes held = {};
  bool tell_taken = false;
};

class EngineLoop {
 public:
  // Makes the store on the loop's thread. Its URL or folder may be unusable.
  using StoreFactory = std::function<absl::StatusOr<std::unique_ptr<Store>>(uv_loop_s*)>;

  // They are called on the loop's thread and must not block.
  struct Hooks {
    // Whether new work is taken (store up, no grace, not draining), at first and when it changes.
    std::function<void(bool serving)> on_serving;
    std::function<void(const engine::DrainDone&)> on_drained;
    // Called once, before the store starts. Without it, or if the store has no directory, answers
    // name no holder's client and no other daemon's waiters.
    std::function<std::unique_ptr<Fleet>(uv_loop_s*, Directory&, const engine::Engine&)>
        make_fleet = nullptr;
    // With StoreEvent::server_id, each time that the store becomes reachable.
    std::function<void(absl::string_view)> on_store_up = nullptr;
    // Whether a load balancer should use this daemon (routable.h), at first and when it changes.
    std::function<void(bool routable)> on_routable = nullptr;
  };

  // `ids` and `clock` outlive the loop.
  EngineLoop(engine::EngineOptions options, StoreFactory make_store, IdSource* ids,
             const Clock& clock, Hooks hooks);
  // Stops, if that was not done.
  ~EngineLoop();
  EngineLoop(const EngineLoop&) = delete;
  EngineLoop& operator=(const EngineLoop&) = delete;

  // Before Start(). The loop then tries a lock of its own, and does not count as serving until the
  // store has granted one. For settings under which a reachable store may never grant.
  void RequireFirstGrant();
  // Starts thread and store. A failure is the store's: it cannot be used, and the thread has ended.
  absl::Status Start();
  // Then, so that the first clients are not refused for a connection that is being made: returns
  // when the store has been reached or cannot be, or after half a second.
  void AwaitStore();

  // A number for a channel, never given out before. Any thread.
  uint64_t NewChannel();

  // Hands a batch over. Any thread. False: the queue is full, nothing was taken.
  [[nodiscard]] bool Post(Batch batch);
  // For what must not be refused: the end of a channel, the end of the daemon. Bounded by the
  // number of channels.
  void PostUnrefusable(Batch batch);

  // From now on this thread helps the loop's own, or no longer: what it posts wakes nobody, so it
  // must not sleep while there is work for it here.
  void HelpHere(bool helps);
  bool HasWorkHere();
  // Works off what was posted. Where that will not be long it waits for the store's answers, too:
  // for a few if nobody else comes (`alone`), else for those to as many calls as came `together`.
  // Not to be called with a lock that a sink takes.
  void WorkHere(bool alone, size_t together);

  // Has `fn` called within a turn, soon, if there still is one. Any thread; in the order of the
  // calls.
  void InTurn(std::function<void()> fn);

  // Calls `take` within a turn with the counters and the state (loop_snapshot.h). Any thread.
  void Snapshot(std::function<void(LoopSnapshot)> take);

  // Calls `use` within a turn, if there is a fleet. Any thread.
  void WithFleet(std::function<void(Fleet&)> use);
  // See Fleet::Report. `done` is called within a turn, unless the loop stops first. Any thread.
  void ReportFleet(bool with_activity, std::function<void(absl::StatusOr<FleetReport>)> done);

  // A session that a draining daemon left with locks, and that no daemon has resumed.
  struct Handover {
    uint64_t locks = 0;
    absl::Duration age;
  };
  using OnHandovers = std::function<void(absl::StatusOr<std::vector<Handover>>)>;
  // Those of all daemons on the store. `done` is called as by ReportFleet. Any thread.
  void ReportHandovers(OnHandovers done);

  // See Store::EndGrace. Any thread.
  void EndGrace();

  // Wakes the thread, and says how many turns it has made so far: more at the next call, if it is
  // alive. Any thread.
  uint64_t Nudge();

  // Stops the store and ends the thread. Nothing is delivered after it. Any thread but the loop's.
  void Stop();

  // The store as people may see it, without secrets; set by Start().
  const std::string& store_description() const;

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace holdfast::server
