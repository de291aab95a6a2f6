// SPDX-License-Identifier: Apache-2.0
//
// Two daemons over the same five servers, whose messages are late by chance, while servers lose
// their connections and their data: never two holders of the key by their own clocks, and each
// grant's token is greater than all before. A run is replayed with HOLDFAST_REDLOCK_SEED=N.
#include <gtest/gtest.h>

#include <array>
#include <cstdlib>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "src/base/limits.h"
#include "src/store/redlock/redlock.h"
#include "src/store/table/lock_table.h"
#include "tests/support/fake_clocks.h"

namespace holdfast::redlock {
namespace {

constexpr size_t kServers = 5;
constexpr size_t kDaemons = 2;
constexpr size_t kOwners = 3;  // of each daemon
constexpr absl::Duration kChaosMaxLease = absl::Seconds(10);
constexpr absl::Duration kLease = absl::Seconds(6);
constexpr int kSteps = 4'000;

using holdfast::testing::FakeClock;
using holdfast::testing::FakeWallClock;

// What all daemons see of a server.
struct Server {
  explicit Server(const Clock* clock) : clock(*clock) { Empty(); }
  void Empty() {
    tokens = std::make_unique<table::TokenCounter>(&wall, 0);
    table = std::make_unique<table::LockTable>(tokens.get());
  }
  const Clock& clock;
  FakeWallClock wall;
  std::unique_ptr<table::TokenCounter> tokens;
  std::unique_ptr<table::LockTable> table;
  BootTime grace_until;
};

// A daemon's connection to one. What it is asked and what it answers wait until they are let go.
class Link final : public Store {
 public:
  explicit Link(Server* server) : server_(*server) {}
  absl::Status Start(StoreListener* listener) override {
    listener_ = listener;
    return absl::OkStatus();
  }
  void Submit(StoreRequest request) override { unsent_.push_back(std::move(request)); }
  void Flush() override {
    if (!std::exchange(started_, true)) Emit(StoreEvent::Kind::kUp);
    for (StoreRequest& request : std::exchange(unsent_, {})) {
      if (up_) {
        asked_.push_back(std::move(request));
      } else {
        Fail(request.id, HasAnswer(request), false);
      }
    }
  }
  std::string Describe() const override { return "false"; }
  void Stop() override {}

  void CarryOut(size_t most) {
    for (; most > 0 && !asked_.empty(); --most) {
      const StoreRequest request = std::move(asked_.front());
      asked_.pop_front();
      if (!HasAnswer(request)) continue;
      answers_.push_back(server_.table->Apply(request, server_.clock.Now()));
      server_.table->TakeFreed();
    }
  }
  void Answer(size_t most) {
    for (; most > 0 && !answers_.empty(); --most) {
      StoreReply reply = std::move(answers_.front());
      answers_.pop_front();
      listener_->OnStoreReply(std::move(reply));
    }
  }
  void Break() {
    if (!up_) return;
    for (const StoreReply& reply : std::exchange(answers_, {})) Fail(reply.id, true, true);
    for (const StoreRequest& request : std::exchange(asked_, {})) {
      Fail(request.id, HasAnswer(request), true);
    }
    up_ = false;
    Emit(StoreEvent::Kind::kDown);
  }
  void Connect() {
    if (up_) return;
    up_ = true;
    Emit(StoreEvent::Kind::kUp);
    MindGrace();
  }
  void MindGrace() {
    const absl::Duration left = server_.grace_until - server_.clock.Now();
    if (up_) Emit(StoreEvent::Kind::kGrace, std::max(left, absl::ZeroDuration()));
  }

 private:
  void Fail(uint64_t id, bool has_answer, bool maybe_applied) {
    if (!has_answer) return;
    listener_->OnStoreReply(
        {id, StoreFailure{StoreFailureKind::kUnreachable, maybe_applied, "gone"}});
  }
  void Emit(StoreEvent::Kind kind, absl::Duration remaining = absl::ZeroDuration()) {
    listener_->OnStoreEvent({kind, {}, remaining, "false"});
  }

  Server& server_;
  StoreListener* listener_ = nullptr;
  bool started_ = false;
  bool up_ = true;
  std::vector<StoreRequest> unsent_;
  std::deque<StoreRequest> asked_;
  std::deque<StoreReply> answers_;
};

class Schedule {
 public:
  explicit Schedule(uint64_t seed) : chance_(seed) {
    for (size_t i = 0; i < kServers; ++i) {
      servers_.push_back(std::make_unique<Server>(&clock_));
      servers_[i]->wall.millis += static_cast<int64_t>(Below(3'000));
    }
    for (size_t i = 0; i < kDaemons; ++i) {
      daemons_.push_back(std::make_unique<Daemon>(this, i));
      daemons_[i]->store->Flush();
    }
  }

  // Answers what went wrong; empty: nothing.
  std::string Go() {
    for (int step = 0; step < kSteps && fault_.empty(); ++step) Step();
    return fault_;
  }
  size_t grants() const { return grants_; }

 private:
  struct Owner {
    enum class State { kIdle, kAsks, kHolds, kGives };
    State state = State::kIdle;
    HoldRef hold;
    BootTime sent;
    BootTime valid_until;  // by its own clock
    std::optional<uint64_t> renewal;
  };

  class RunAlarm final : public Alarm {
   public:
    RunAlarm(const Clock* clock, BootTime* at) : clock_(*clock), at_(*at) {}
    void Set(absl::Duration after) override { at_ = clock_.Now() + after; }

   private:
    const Clock& clock_;
    BootTime& at_;
  };

  struct Daemon final : StoreListener {
    Daemon(Schedule* run, size_t number) : run(*run), number(number) {
      std::vector<std::unique_ptr<Store>> stores;
      for (size_t i = 0; i < kServers; ++i) {
        auto link = std::make_unique<Link>(run->servers_[i].get());
        links.push_back(link.get());
        stores.push_back(std::move(link));
      }
      RedlockOptions options;
      options.max_lease = kChaosMaxLease;
      options.random = [run] { return run->chance_(); };
      options.clock = &run->clock_;
      store = std::make_unique<Redlock>(options, std::move(stores), [this](auto callback) {
        ring = std::move(callback);
        return std::make_unique<RunAlarm>(&this->run.clock_, &rings_at);
      });
      EXPECT_TRUE(store->Start(this).ok());
    }
    void OnStoreReply(StoreReply reply) override { run.OnReply(*this, reply); }
    void OnStoreEvent(StoreEvent /*event*/) override {}

    Schedule& run;
    const size_t number;
    std::vector<Link*> links;
    std::function<void()> ring;
    BootTime rings_at = BootTime::Infinite();
    std::unique_ptr<Redlock> store;
    std::array<Owner, kOwners> owners;
    uint64_t next_id = 1;
  };

  uint64_t Below(uint64_t end) { return chance_() % end; }

  void Step() {
    Daemon& daemon = *daemons_[Below(kDaemons)];
    Link& link = *daemon.links[Below(kServers)];
    const uint64_t what = Below(1000);
    if (what < 350) {
      link.CarryOut(1 + Below(4));
    } else if (what < 700) {
      link.Answer(1 + Below(4));
    } else if (what < 930) {
      Act(daemon, daemon.owners[Below(kOwners)]);
    } else if (what < 970) {
      Pass(absl::Milliseconds(1 + Below(Below(10) == 0 ? 3'000 : 60)));
    } else if (what < 973) {
      link.Break();
    } else if (what < 999) {
      link.Connect();
    } else if (Below(3) == 0) {
      Forget(Below(kServers));
    }
    daemon.store->Flush();
  }

  // A restart without its data: it lets nobody in for the longest lease.
  void Forget(size_t server) {
    for (const auto& daemon : daemons_) daemon->links[server]->Break();
    servers_[server]->Empty();
    servers_[server]->grace_until = clock_.now + kChaosMaxLease;
    servers_[server]->table->SetGrace(servers_[server]->grace_until);
    for (const auto& daemon : daemons_) daemon->links[server]->Connect();
  }

  void Pass(absl::Duration span) {
    clock_.now = clock_.now + span;
    for (size_t i = 0; i < kServers; ++i) {
      servers_[i]->wall.millis += absl::ToInt64Milliseconds(span);
      for (const auto& daemon : daemons_) daemon->links[i]->MindGrace();
    }
    for (const auto& daemon : daemons_) {
      if (daemon->rings_at > clock_.now) continue;
      daemon->rings_at = BootTime::Infinite();
      daemon->ring();
    }
  }

  void Act(Daemon& daemon, Owner& owner) {
    if (owner.state == Owner::State::kHolds && owner.valid_until <= clock_.now) {
      owner.state = Owner::State::kIdle;  // it believes no more
    }
    const uint64_t id =
        daemon.next_id * kOwners + static_cast<uint64_t>(&owner - &daemon.owners[0]);
    if (owner.state == Owner::State::kIdle) {
      const std::string name = absl::StrCat(daemon.number, "-", id);  // else it might take it again
      owner.hold = {
          {"default", "k"}, absl::StrCat("owner-", name), absl::StrCat("hold-", name), "s"};
      owner.state = Owner::State::kAsks;
      AcquireOp op;
      op.hold = owner.hold;
      op.lease = kLease;
      op.op_id = absl::StrCat("op-", owner.hold.hold_id);
      daemon.store->Submit({id, std::move(op)});
    } else if (owner.state == Owner::State::kHolds && !owner.renewal.has_value()) {
      if (Below(3) > 0) {
        owner.renewal = id;
        daemon.store->Submit({id, RenewOp{owner.hold, kLease}});
      } else {
        owner.state = Owner::State::kGives;
        ReleaseOp op;
        op.hold = owner.hold;
        op.op_id = absl::StrCat("give-", id);
        daemon.store->Submit({id, std::move(op)});
      }
    } else {
      return;
    }
    owner.sent = clock_.now;
    ++daemon.next_id;
  }

  void OnReply(Daemon& daemon, const StoreReply& reply) {
    Owner& owner = daemon.owners[reply.id % kOwners];
    if (owner.renewal == reply.id) {
      owner.renewal.reset();
      if (owner.state != Owner::State::kHolds) return;
      if (const auto* renewed = std::get_if<Renewed>(&reply.result)) {
        owner.valid_until = std::max(owner.valid_until, owner.sent + renewed->lease_remaining);
      } else if (std::holds_alternative<HoldGone>(reply.result)) {
        owner.state = Owner::State::kIdle;  // told so
      }
      return;
    }
    const auto* granted = std::get_if<Granted>(&reply.result);
    if (owner.state == Owner::State::kAsks && granted != nullptr) return OnGranted(owner, *granted);
    owner.state = Owner::State::kIdle;
  }

  void OnGranted(Owner& owner, const Granted& granted) {
    ++grants_;
    owner.state = Owner::State::kHolds;
    owner.valid_until = owner.sent + granted.lease_remaining;
    if (granted.token <= last_token_) {
      fault_ = absl::StrCat("token ", granted.token, " after ", last_token_);
    }
    last_token_ = std::max(last_token_, granted.token);
    if (owner.valid_until <= clock_.now) return;
    for (const auto& daemon : daemons_) {
      for (const Owner& other : daemon->owners) {
        const bool holds = other.state == Owner::State::kHolds && other.valid_until > clock_.now;
        if (holds && &other != &owner) {
          fault_ = absl::StrCat(other.hold.hold_id, " and ", owner.hold.hold_id, " hold it");
        }
      }
    }
  }

  std::mt19937_64 chance_;
  FakeClock clock_;
  std::vector<std::unique_ptr<Server>> servers_;
  std::vector<std::unique_ptr<Daemon>> daemons_;
  int64_t last_token_ = 0;
  size_t grants_ = 0;
  std::string fault_;
};

TEST(Chaos, NeverTwoHoldersAndTokensGrow) {
  const char* const one = std::getenv("HOLDFAST_REDLOCK_SEED");
  const uint64_t first = one != nullptr ? std::strtoull(one, nullptr, 10) : 1;
  size_t grants = 0;
  for (uint64_t seed = first; seed < first + (one != nullptr ? 1 : 300); ++seed) {
    Schedule schedule(seed);
    const std::string fault = schedule.Go();
    ASSERT_EQ(fault, "") << "HOLDFAST_REDLOCK_SEED=" << seed;
    grants += schedule.grants();
  }
  if (one == nullptr) {
    EXPECT_GT(grants, 1000u) << "nothing was tested";
  }
}

}  // namespace
}  // namespace holdfast::redlock
