// SPDX-License-Identifier: Apache-2.0
//
// A Redlock over five false servers, each a lock table of its own with a clock of its own for
// tokens, that can be silent, deaf, dead or unwilling; and time that a test moves.
#pragma once

#include <gtest/gtest.h>

#include <array>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "src/base/limits.h"
#include "src/store/redlock/redlock.h"
#include "src/store/table/lock_table.h"
#include "tests/support/fake_clocks.h"

namespace holdfast::redlock {

inline constexpr absl::Duration kMaxLease = absl::Seconds(60);

using holdfast::testing::FakeClock;
using holdfast::testing::FakeWallClock;

class FakeServer final : public Store {
 public:
  enum class Mood {
    kFine,
    kDeaf,     // what it is asked reaches it when it is fine again
    kSilent,   // it does what it is asked, and answers when it is fine again
    kRefuses,  // it changes nothing
  };

  FakeServer(const Clock* clock, FakeWallClock* wall) : clock_(*clock), wall_(wall) { Empty(); }

  absl::Status Start(StoreListener* listener) override {
    listener_ = listener;
    return absl::OkStatus();
  }
  void Submit(StoreRequest request) override { queue_.push_back(std::move(request)); }
  void Flush() override {
    if (!started_ && up) {
      started_ = true;
      Emit(StoreEvent::Kind::kUp);
    }
    if (!up) {
      for (const StoreRequest& request : std::exchange(queue_, {})) Fail(request, false);
    } else if (mood != Mood::kDeaf) {
      CarryOut();
    }
  }
  std::string Describe() const override { return "false"; }
  void Stop() override { listener_ = nullptr; }

  void Be(Mood next) {
    mood = next;
    if (mood != Mood::kFine) return;
    for (StoreReply& reply : std::exchange(unsaid_, {})) listener_->OnStoreReply(std::move(reply));
    Flush();
  }
  // The connection breaks. What it was asked may have been done, or not.
  void Die() {
    for (const StoreReply& reply : std::exchange(unsaid_, {})) FailId(reply.id, true);
    for (const StoreRequest& request : std::exchange(queue_, {})) Fail(request, true);
    up = false;
    mood = Mood::kFine;
    Emit(StoreEvent::Kind::kDown);
  }
  void ComeBack(bool empty) {
    up = true;
    Emit(StoreEvent::Kind::kUp);
    if (!empty) return;
    Empty();
    const BootTime until = clock_.Now() + kMaxLease;
    table_->SetGrace(until);
    grace_until_ = until;
    Emit(StoreEvent::Kind::kForgot);
    Emit(StoreEvent::Kind::kGrace, kMaxLease);
  }
  // Its grace period is over.
  void MindTime() {
    if (grace_until_ == BootTime() || clock_.Now() < grace_until_) return;
    grace_until_ = BootTime();
    Emit(StoreEvent::Kind::kGrace);
  }

  // As it has the key itself.
  KeyReport Look(const KeyName& name) {
    return std::get<KeyReport>(table_->Apply({1, InspectOp{name}}, clock_.Now()).result);
  }
  Result Do(Op op) { return table_->Apply({1, std::move(op)}, clock_.Now()).result; }

  void Publish(StoreEvent event) { listener_->OnStoreEvent(std::move(event)); }

  Mood mood = Mood::kFine;
  bool up = true;
  size_t asked = 0;

 private:
  void Empty() {
    tokens_ = std::make_unique<table::TokenCounter>(wall_, 0);
    table_ = std::make_unique<table::LockTable>(tokens_.get());
  }
  void CarryOut() {
    const std::vector<StoreRequest> batch = std::exchange(queue_, {});
    for (size_t i = 0; i < batch.size(); ++i) {
      if (!HasAnswer(batch[i])) continue;
      ++asked;
      if (mood == Mood::kRefuses && !std::holds_alternative<InspectOp>(batch[i].op)) {
        Reply({batch[i].id, StoreFailure{StoreFailureKind::kRefused, false, "READONLY"}});
        continue;
      }
      const bool followed = i + 1 < batch.size() && FollowsRelease(batch[i], batch[i + 1]);
      Reply(table_->Apply(batch[i], clock_.Now(), followed));
    }
    for (const table::LockTable::Freed& freed : table_->TakeFreed()) {
      StoreEvent wake{StoreEvent::Kind::kWake, freed.name, {}, ""};
      listener_->OnStoreEvent(std::move(wake));
    }
  }
  void Reply(StoreReply reply) {
    if (mood == Mood::kSilent) {
      unsaid_.push_back(std::move(reply));
    } else {
      listener_->OnStoreReply(std::move(reply));
    }
  }
  void Fail(const StoreRequest& request, bool maybe_applied) {
    if (HasAnswer(request)) FailId(request.id, maybe_applied);
  }
  void FailId(uint64_t id, bool maybe_applied) {
    listener_->OnStoreReply(
        {id, StoreFailure{StoreFailureKind::kUnreachable, maybe_applied, "gone"}});
  }
  void Emit(StoreEvent::Kind kind, absl::Duration remaining = absl::ZeroDuration()) {
    listener_->OnStoreEvent({kind, {}, remaining, "false"});
  }

  const Clock& clock_;
  FakeWallClock* const wall_;
  StoreListener* listener_ = nullptr;
  bool started_ = false;
  BootTime grace_until_;
  std::unique_ptr<table::TokenCounter> tokens_;
  std::unique_ptr<table::LockTable> table_;
  std::vector<StoreRequest> queue_;
  std::vector<StoreReply> unsaid_;
};

// One daemon's view of servers that a rig shares out.
class RedlockRig : public ::testing::Test {
 protected:
  static constexpr size_t kServers = 5;

  class Listener final : public StoreListener {
   public:
    void OnStoreReply(StoreReply reply) override {
      EXPECT_TRUE(replies.emplace(reply.id, std::move(reply.result)).second) << "answered twice";
    }
    void OnStoreEvent(StoreEvent event) override { events.push_back(std::move(event)); }
    std::map<uint64_t, Result> replies;
    std::vector<StoreEvent> events;
  };
  class TestAlarm final : public Alarm {
   public:
    TestAlarm(RedlockRig* rig, std::function<void()> ring) : rig_(rig) { rig->ring_ = ring; }
    void Set(absl::Duration after) override { rig_->rings_at_ = rig_->clock_.now + after; }

   private:
    RedlockRig* const rig_;
  };

  // The first `connecting` servers report nothing until they are `up`.
  explicit RedlockRig(size_t connecting = 0) {
    std::vector<std::unique_ptr<Store>> stores;
    for (size_t i = 0; i < kServers; ++i) {
      walls_[i].millis += static_cast<int64_t>(i) * 1000;  // no two clocks agree
      auto server = std::make_unique<FakeServer>(&clock_, &walls_[i]);
      server->up = i >= connecting;
      servers_[i] = server.get();
      stores.push_back(std::move(server));
    }
    RedlockOptions options;
    options.max_lease = kMaxLease;
    options.random = [this] { return random_ += 12'345; };
    options.clock = &clock_;
    store_ = std::make_unique<Redlock>(options, std::move(stores), [this](std::function<void()> r) {
      return std::make_unique<TestAlarm>(this, std::move(r));
    });
    EXPECT_TRUE(store_->Start(&listener_).ok());
    store_->Flush();
  }

  static HoldRef Hold(const std::string& owner, const std::string& key = "k") {
    return {{"default", key}, owner, absl::StrCat("hold-", owner), "s1"};
  }
  static AcquireOp Take(const HoldRef& hold, Mode mode = Mode::kExclusive) {
    AcquireOp op;
    op.hold = hold;
    op.mode = mode;
    op.lease = absl::Seconds(30);
    op.op_id = absl::StrCat("op-", hold.hold_id);
    return op;
  }

  static ReleaseOp Give(const HoldRef& hold) {
    ReleaseOp op;
    op.hold = hold;
    return op;
  }

  uint64_t Submit(Op op) {
    store_->Submit({next_id_, std::move(op)});
    store_->Flush();
    return next_id_++;
  }
  bool Answered(uint64_t id) const { return listener_.replies.contains(id); }
  template <typename T>
  T AnswerTo(uint64_t id) {
    const auto it = listener_.replies.find(id);
    if (it == listener_.replies.end() || !std::holds_alternative<T>(it->second)) {
      ADD_FAILURE() << (it == listener_.replies.end() ? "no answer" : "an answer of another kind: ")
                    << (it == listener_.replies.end() ? 0 : it->second.index());
      return T();
    }
    return std::get<T>(it->second);
  }
  template <typename T>
  T Ask(Op op) {
    return AnswerTo<T>(Submit(std::move(op)));
  }

  void Pass(absl::Duration span) {
    const BootTime end = clock_.now + span;
    while (rings_at_ <= end) {
      clock_.now = std::max(clock_.now, rings_at_);
      rings_at_ = BootTime::Infinite();
      ring_();
      store_->Flush();
    }
    clock_.now = end;
    for (FakeWallClock& wall : walls_) wall.millis += absl::ToInt64Milliseconds(span);
    for (FakeServer* server : servers_) server->MindTime();
    store_->Flush();
  }
  // On how many servers that hold is.
  size_t Holding(const HoldRef& hold) {
    size_t n = 0;
    for (FakeServer* server : servers_) {
      for (const HolderState& holder : server->Look(hold.name).holders) {
        n += holder.hold_id == hold.hold_id ? 1 : 0;
      }
    }
    return n;
  }
  size_t Events(StoreEvent::Kind kind) const {
    size_t n = 0;
    for (const StoreEvent& event : listener_.events) n += event.kind == kind ? 1 : 0;
    return n;
  }

  FakeClock clock_;
  std::array<FakeWallClock, kServers> walls_;
  std::array<FakeServer*, kServers> servers_{};
  Listener listener_;
  uint64_t random_ = 1;
  uint64_t next_id_ = 1;
  BootTime rings_at_ = BootTime::Infinite();
  std::function<void()> ring_;
  std::unique_ptr<Redlock> store_;
};

}  // namespace holdfast::redlock
