// SPDX-License-Identifier: Apache-2.0
#include "server/loop/engine_loop.h"

#include <gtest/gtest.h>
#include <uv.h>

#include <atomic>
#include <condition_variable>
#include <fstream>
#include <future>
#include <mutex>
#include <set>
#include <string>
#include <thread>

#include "server/process/random_ids.h"
#include "src/base/status.h"
#include "tests/support/fake_clocks.h"

namespace holdfast::server {
namespace {

// Grants every key at once, from within Flush().
class YesStore final : public Store {
 public:
  // `tells`: that it can be reached, as soon as it starts.
  explicit YesStore(absl::Status start, bool tells = true)
      : start_(std::move(start)), tells_(tells) {}

  absl::Status Start(StoreListener* listener) override {
    listener_ = listener;
    if (start_.ok() && tells_)
      listener_->OnStoreEvent(
          {.kind = StoreEvent::Kind::kUp, .name = {}, .remaining = {}, .detail = {}});
    return start_;
  }
  void Submit(StoreRequest request) override { submitted_.push_back(std::move(request)); }
  void Flush() override {
    for (const StoreRequest& request : std::exchange(submitted_, {})) {
      if (const auto* acquire = std::get_if<AcquireOp>(&request.op)) {
        Granted granted;
        granted.hold_id = acquire->hold.hold_id;
        granted.token = ++token_;
        granted.owner_count = granted.hold_count = 1;
        granted.lease_remaining = acquire->lease;
        listener_->OnStoreReply({request.id, granted});
      } else if (std::holds_alternative<ReleaseOp>(request.op)) {
        Released released;
        released.freed = true;
        listener_->OnStoreReply({request.id, released});
      }
    }
  }
  std::string Describe() const override { return "yes:"; }
  void Stop() override {}
  StoreListener* listener() const { return listener_; }

 private:
  const absl::Status start_;
  const bool tells_;
  StoreListener* listener_ = nullptr;
  std::vector<StoreRequest> submitted_;
  int64_t token_ = 0;
};

// It is reached a little after its start.
class LateStore final : public Store {
 public:
  explicit LateStore(uv_loop_s* loop) : loop_(loop) {}

  absl::Status Start(StoreListener* listener) override {
    listener_ = listener;
    uv_timer_init(loop_, &connection_);
    connection_.data = this;
    const auto connect = [](uv_timer_t* timer) {
      const auto* store = static_cast<LateStore*>(timer->data);
      store->listener_->OnStoreEvent(
          {.kind = StoreEvent::Kind::kUp, .name = {}, .remaining = {}, .detail = {}});
    };
    uv_timer_start(&connection_, connect, /*timeout=*/30, /*repeat=*/0);
    return store_.Start(listener);
  }
  void Submit(StoreRequest request) override { store_.Submit(std::move(request)); }
  void Flush() override { store_.Flush(); }
  std::string Describe() const override { return "late:"; }
  void Stop() override { uv_close(reinterpret_cast<uv_handle_t*>(&connection_), nullptr); }

 private:
  uv_loop_s* const loop_;
  uv_timer_t connection_{};
  StoreListener* listener_ = nullptr;
  YesStore store_{absl::OkStatus(), /*tells=*/false};
};

// Its answers come with the loop's next events, as a server's do.
class RemoteStore final : public Store {
 public:
  explicit RemoteStore(uv_loop_s* loop) : loop_(loop) {}

  absl::Status Start(StoreListener* listener) override {
    uv_async_init(loop_, &answer_,
                  [](uv_async_t* answer) { static_cast<YesStore*>(answer->data)->Flush(); });
    answer_.data = &store_;
    return store_.Start(listener);
  }
  void Submit(StoreRequest request) override {
    asked_ = true;
    store_.Submit(std::move(request));
  }
  void Flush() override {
    if (std::exchange(asked_, false)) uv_async_send(&answer_);
  }
  std::string Describe() const override { return "remote:"; }
  void Stop() override { uv_close(reinterpret_cast<uv_handle_t*>(&answer_), nullptr); }

 private:
  uv_loop_s* const loop_;
  uv_async_t answer_{};
  bool asked_ = false;
  YesStore store_{absl::OkStatus()};
};

// Ends its grace period from within Flush(), as the embedded store does, and takes time for that.
// It repeats this in every turn, so that a chance wake-up of the loop changes nothing.
class GraceStore final : public Store {
 public:
  explicit GraceStore(testing::FakeClock* clock) : clock_(*clock) {}

  absl::Status Start(StoreListener* listener) override {
    listener_ = listener;
    Report(StoreEvent::Kind::kUp, {});
    Report(StoreEvent::Kind::kGrace, absl::Hours(1));
    return absl::OkStatus();
  }
  void Submit(StoreRequest /*request*/) override {}
  void Flush() override {
    if (!ends_) return;
    clock_.now = clock_.now + absl::Milliseconds(1);
    Report(StoreEvent::Kind::kGrace, {});
  }
  std::string Describe() const override { return "grace:"; }
  void Stop() override {}
  void EndGrace() override { ends_ = true; }

 private:
  void Report(StoreEvent::Kind kind, absl::Duration remaining) {
    listener_->OnStoreEvent({.kind = kind, .name = {}, .remaining = remaining, .detail = {}});
  }

  testing::FakeClock& clock_;
  StoreListener* listener_ = nullptr;
  bool ends_ = false;
};

class Collector final : public EventSink {
 public:
  bool Deliver(absl::Span<engine::Event> events) override {
    const std::lock_guard<std::mutex> lock(mutex_);
    ++calls_;
    last_on_ = std::this_thread::get_id();
    for (engine::Event& event : events) events_.push_back(std::move(event));
    changed_.notify_all();
    return true;
  }
  std::vector<engine::Event> WaitFor(size_t count) {
    std::unique_lock<std::mutex> lock(mutex_);
    changed_.wait(lock, [&] { return events_.size() >= count; });
    return events_;
  }
  size_t calls() {
    const std::lock_guard<std::mutex> lock(mutex_);
    return calls_;
  }
  std::thread::id last_on() {
    const std::lock_guard<std::mutex> lock(mutex_);
    return last_on_;
  }

 private:
  std::mutex mutex_;
  std::condition_variable changed_;
  std::vector<engine::Event> events_;
  size_t calls_ = 0;
  std::thread::id last_on_;
};

class EngineLoopTest : public ::testing::Test {
 protected:
  std::unique_ptr<EngineLoop> MakeLoop(absl::Status store_start = absl::OkStatus()) {
    return MakeLoopOn([store_start](uv_loop_s*) -> absl::StatusOr<std::unique_ptr<Store>> {
      return std::make_unique<YesStore>(store_start);
    });
  }
  std::unique_ptr<EngineLoop> MakeLoopOn(EngineLoop::StoreFactory store) {
    return std::make_unique<EngineLoop>(
        engine::EngineOptions(), std::move(store), &ids_, clock_,
        EngineLoop::Hooks{[this](bool serving) { serving_ = serving; },
                          [this](const engine::DrainDone&) { drained_.set_value(); }});
  }
  engine::Command Open(uint64_t channel) {
    engine::OpenSession open;
    open.head = {{channel, 0}, "anonymous", clock_.Now()};
    return open;
  }
  engine::Command Acquire(uint64_t channel, uint64_t request_id) {
    engine::Acquire acquire;
    acquire.head = {{channel, request_id}, "anonymous", clock_.Now()};
    acquire.name = {"default", "key" + std::to_string(request_id)};
    return acquire;
  }

  RandomIds ids_;
  MachineClock clock_;
  std::atomic<bool> serving_{false};
  std::promise<void> drained_;
};

TEST_F(EngineLoopTest, WhatIsHandedOverIsDoneInOrderOrNotAtAll) {
  auto loop = MakeLoop();
  std::vector<int> done;
  std::promise<void> all;
  loop->InTurn([&] { done.push_back(1); });  // before there is a loop
  ASSERT_TRUE(loop->Start().ok());
  loop->InTurn([&] { done.push_back(2); });
  loop->InTurn([&] {
    loop->InTurn([&] {
      done.push_back(3);
      all.set_value();
    });
  });
  all.get_future().get();
  loop->Stop();
  loop->InTurn([&] { done.push_back(4); });
  EXPECT_EQ(done, (std::vector<int>{1, 2, 3}));
}

TEST_F(EngineLoopTest, AnIdleLoopServesOnceAGracePeriodEndsWithinATurn) {
  testing::FakeClock clock;
  auto owned = std::make_unique<GraceStore>(&clock);
  GraceStore* const store = owned.get();
  std::promise<void> serves;
  const auto on_serving = [&](bool serving) {
    if (serving) serves.set_value();
  };
  EngineLoop loop(
      engine::EngineOptions(),
      [&](uv_loop_s*) -> absl::StatusOr<std::unique_ptr<Store>> { return std::move(owned); }, &ids_,
      clock, EngineLoop::Hooks{on_serving, nullptr});
  ASSERT_TRUE(loop.Start().ok());
  loop.InTurn([store] { store->EndGrace(); });
  EXPECT_EQ(serves.get_future().wait_for(std::chrono::seconds(30)), std::future_status::ready);
  loop.Stop();
}

// What a client has under way is worked off in parts, so that it has something to do meanwhile.
TEST_F(EngineLoopTest, AnswersOfOneTurnComeInOneCallAndInOrder) {
  for (const uint64_t commands : {32, 64}) {
    auto loop = MakeLoop();
    auto sink = std::make_shared<Collector>();
    const uint64_t channel = loop->NewChannel();
    Batch batch{channel, sink, {}};
    for (uint64_t id = 1; id <= commands; ++id) batch.commands.push_back(Acquire(channel, id));
    // Posted before the thread runs: it is not lost.
    ASSERT_TRUE(loop->Post(std::move(batch)));
    ASSERT_TRUE(loop->Start().ok());
    const std::vector<engine::Event> events = sink->WaitFor(commands);
    EXPECT_EQ(sink->calls(), commands / 32);
    for (uint64_t id = 1; id <= commands; ++id) {
      const auto& reply = std::get<engine::Reply>(events[id - 1].body);
      EXPECT_EQ(reply.request_id, id);
      EXPECT_TRUE(std::holds_alternative<engine::Grant>(reply.result));
    }
    EXPECT_TRUE(serving_);
    loop->Stop();
  }
}

class Stuck final : public EventSink {
 public:
  bool Deliver(absl::Span<engine::Event> /*events*/) override {
    is_stuck.set_value();
    go_on.get_future().wait();
    return false;
  }
  std::promise<void> is_stuck;
  std::promise<void> go_on;
};

TEST_F(EngineLoopTest, ANudgeMakesATurnUnlessTheThreadIsStuck) {
  auto loop = MakeLoop();
  ASSERT_TRUE(loop->Start().ok());
  const auto turns_after = [&loop](uint64_t turns) {
    while (loop->Nudge() <= turns) std::this_thread::yield();
    return loop->Nudge();
  };
  turns_after(turns_after(0));

  auto sink = std::make_shared<Stuck>();
  const uint64_t channel = loop->NewChannel();
  ASSERT_TRUE(loop->Post({channel, sink, {Open(channel)}}));
  sink->is_stuck.get_future().wait();
  const uint64_t stuck_at = loop->Nudge();
  for (int i = 0; i < 1000; ++i) EXPECT_EQ(loop->Nudge(), stuck_at);
  sink->go_on.set_value();
  turns_after(stuck_at);
  loop->Stop();
}

// Whoever reads from the connections has nobody to wake for an answer. The loop's own thread may be
// in a turn just then, and sees to it.
bool IsAsleep(pid_t thread) {
  std::string status;
  std::getline(std::ifstream(absl::StrCat("/proc/self/task/", thread, "/stat")), status);
  return status.at(status.rfind(')') + 2) == 'S';
}

TEST_F(EngineLoopTest, CallsThatCameTogetherAreAnsweredByWhoTookThem) {
  pid_t loop_thread = 0;
  auto loop = MakeLoopOn([&](uv_loop_s* uv) -> absl::StatusOr<std::unique_ptr<Store>> {
    loop_thread = gettid();
    return std::make_unique<RemoteStore>(uv);
  });
  ASSERT_TRUE(loop->Start().ok());
  // While the loop's own thread is in an iteration, it does the work itself.
  std::promise<void> running;
  loop->InTurn([&] { running.set_value(); });
  running.get_future().wait();
  while (!IsAsleep(loop_thread)) std::this_thread::yield();
  loop->HelpHere(true);
  constexpr uint64_t kCalls = 20;
  auto sink = std::make_shared<Collector>();
  const uint64_t channel = loop->NewChannel();
  Batch batch{channel, sink, {}};
  for (uint64_t i = 0; i < kCalls; ++i) batch.commands.push_back(Acquire(channel, i));
  ASSERT_TRUE(loop->Post(std::move(batch)));
  loop->WorkHere(/*alone=*/false, /*together=*/kCalls);
  sink->WaitFor(kCalls);
  EXPECT_EQ(sink->last_on(), std::this_thread::get_id());
  loop->HelpHere(false);
  loop->Stop();
}

TEST_F(EngineLoopTest, EachChannelHearsItsOwn) {
  auto loop = MakeLoop();
  ASSERT_TRUE(loop->Start().ok());
  std::vector<std::thread> threads;
  for (int t = 0; t < 4; ++t) {
    threads.emplace_back([&] {
      for (int i = 0; i < 50; ++i) {
        auto sink = std::make_shared<Collector>();
        const uint64_t channel = loop->NewChannel();
        ASSERT_TRUE(loop->Post({channel, sink, {Open(channel)}}));
        EXPECT_EQ(sink->WaitFor(1)[0].channel, channel);
        loop->PostUnrefusable({channel, nullptr, {engine::ChannelClosed{channel}}});
      }
    });
  }
  for (std::thread& thread : threads) thread.join();
}

TEST_F(EngineLoopTest, AStoreThatCannotBeUsedIsTheAnswerOfStart) {
  auto loop = MakeLoop(absl::UnavailableError("newer data"));
  EXPECT_EQ(loop->Start().message(), "newer data");
  loop->Stop();
}

TEST_F(EngineLoopTest, WhoComesWhenTheStoreWasAwaitedIsNotRefusedForItsConnection) {
  EngineLoop loop(
      engine::EngineOptions(),
      [](uv_loop_s* uv) -> absl::StatusOr<std::unique_ptr<Store>> {
        return std::make_unique<LateStore>(uv);
      },
      &ids_, clock_, EngineLoop::Hooks());
  ASSERT_TRUE(loop.Start().ok());
  loop.AwaitStore();
  auto sink = std::make_shared<Collector>();
  const uint64_t channel = loop.NewChannel();
  ASSERT_TRUE(loop.Post({channel, sink, {Acquire(channel, 1)}}));
  const std::vector<engine::Event> events = sink->WaitFor(1);
  const auto& reply = std::get<engine::Reply>(events[0].body);
  EXPECT_TRUE(std::holds_alternative<engine::Grant>(reply.result));
  loop.Stop();
}

TEST_F(EngineLoopTest, DrainingEndsEveryStreamBeforeItIsDone) {
  auto loop = MakeLoop();
  ASSERT_TRUE(loop->Start().ok());
  auto sink = std::make_shared<Collector>();
  const uint64_t channel = loop->NewChannel();
  ASSERT_TRUE(loop->Post({channel, sink, {Open(channel)}}));
  sink->WaitFor(1);
  loop->PostUnrefusable({0, nullptr, {engine::Drain{clock_.Now(), absl::Seconds(10)}}});
  drained_.get_future().wait();
  const std::vector<engine::Event> events = sink->WaitFor(3);
  EXPECT_TRUE(std::holds_alternative<engine::Draining>(events[1].body));
  EXPECT_EQ(ReasonOf(std::get<engine::EndStream>(events[2].body).status), Reason::kDraining);
  EXPECT_FALSE(serving_);
}

TEST_F(EngineLoopTest, NoSmallPartIsCutOffForAStoreThatAnswersAtOnce) {
  testing::FakeClock clock;  // no turn is slow
  clock.now = clock_.Now();
  const auto loop = std::make_unique<EngineLoop>(
      engine::EngineOptions(),
      [](uv_loop_s*) -> std::unique_ptr<Store> {
        return std::make_unique<YesStore>(absl::OkStatus());
      },
      &ids_, clock, EngineLoop::Hooks());
  ASSERT_TRUE(loop->Start().ok());
  const auto sink = std::make_shared<Collector>();
  const uint64_t channel = loop->NewChannel();
  ASSERT_TRUE(loop->Post({channel, sink, {Open(channel), Acquire(channel, 1)}}));
  sink->WaitFor(2);
  Batch batch{channel, nullptr, {}};
  for (uint64_t n = 2; n < 2 + 100; ++n) batch.commands.push_back(Acquire(channel, n));
  ASSERT_TRUE(loop->Post(std::move(batch)));
  sink->WaitFor(2 + 100);
  EXPECT_EQ(sink->calls(), 2u);
}

TEST_F(EngineLoopTest, PostingAfterTheEndIsHarmless) {
  auto loop = MakeLoop();
  ASSERT_TRUE(loop->Start().ok());
  loop->Stop();
  loop->Stop();
  loop->PostUnrefusable({1, nullptr, {engine::ChannelClosed{1}}});
}

TEST(RandomIds, AreOf26CharactersAndDiffer) {
  RandomIds ids;
  const std::string one = ids.NewId();
  EXPECT_EQ(one.size(), 26u);
  EXPECT_EQ(one.find_first_not_of("abcdefghijklmnopqrstuvwxyz234567"), std::string::npos);
  EXPECT_EQ(ids.NewShortId().size(), 15u);
  EXPECT_NE(ids.NewShortId(), ids.NewShortId());

  // More than one call to the kernel fetches, and on two threads.
  constexpr size_t kEach = 1000;
  std::set<std::string> of_thread;
  std::set<std::string> all = {one};
  std::thread other([&] {
    for (size_t i = 0; i < kEach; ++i) of_thread.insert(ids.NewId());
  });
  for (size_t i = 0; i < kEach; ++i) all.insert(ids.NewId());
  other.join();
  all.merge(of_thread);
  EXPECT_EQ(all.size(), 1 + 2 * kEach);
}

TEST(RandomIds, NoCharacterSaysAnythingOfTheNext) {
  RandomIds ids;
  std::vector<std::set<std::string>> pairs(25);
  for (int i = 0; i < 40'000; ++i) {  // one of them is missing once in 10^12 runs
    const std::string id = ids.NewId();
    for (size_t at = 0; at < pairs.size(); ++at) pairs[at].insert(id.substr(at, 2));
  }
  for (const auto& seen : pairs) EXPECT_EQ(seen.size(), 32u * 32);
}

TEST_F(EngineLoopTest, WhatIsToldTogetherHasOneTimeAndWhatComesLaterItsOwn) {
  struct CountingClock final : Clock {
    BootTime Now() const override { return BootTime::FromNanos(++looks); }
    mutable int64_t looks = 0;
  } clock;
  auto store = std::make_unique<YesStore>(absl::OkStatus());
  const YesStore& yes = *store;
  EngineLoop loop({}, [&](uv_loop_s*) -> std::unique_ptr<Store> { return std::move(store); }, &ids_,
                  clock, {});
  ASSERT_TRUE(loop.Start().ok());
  std::promise<void> done;
  loop.InTurn([&] {
    const int64_t before = clock.looks;
    {
      const ToldTogether together(yes.listener());
      for (const uint64_t id : {1, 2, 3}) yes.listener()->OnStoreReply({id, Released()});
    }
    EXPECT_EQ(clock.looks, before + 1);
    yes.listener()->OnStoreReply({4, Released()});
    EXPECT_EQ(clock.looks, before + 2);
    done.set_value();
  });
  done.get_future().get();
}

TEST_F(EngineLoopTest, ThereIsRoomAgainWhenTheEngineHasTakenABatch) {
  const auto loop = MakeLoop();
  ASSERT_TRUE(loop->Start().ok());
  const auto sink = std::make_shared<Collector>();
  const uint64_t channel = loop->NewChannel();
  const auto budget = std::make_shared<ByteBudget>(1000, [](const auto& resume) { resume(); });
  Batch batch{channel, sink, {Open(channel)}};
  for (uint64_t n = 1; n <= 3000; ++n) batch.commands.push_back(Acquire(channel, n));
  batch.held = {budget, 1000};
  std::promise<void> room;
  ASSERT_FALSE(budget->Enter([&room] { room.set_value(); }));
  ASSERT_TRUE(loop->Post(std::move(batch)));
  room.get_future().wait();
  sink->WaitFor(1 + 3000);
  loop->Stop();
}

}  // namespace
}  // namespace holdfast::server
