// SPDX-License-Identifier: Apache-2.0
//
// Three daemons, whose clocks have nothing in common and do not run equally fast, on the records of
// one service, which is late by chance and whose connections break: never two holders of the key by
// their own clocks, and each grant's token is greater than all before. A holder may pin the key, as
// holdfast.assert_held does; it then gets no new owner, whatever becomes of that hold. A run is
// replayed with HOLDFAST_VERSIONED_SEED=N.
#include <gtest/gtest.h>

#include <array>
#include <cstdlib>
#include <memory>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "src/base/limits.h"
#include "src/store/versioned/versioned_store.h"
#include "tests/support/local_service.h"

namespace holdfast::versioned {
namespace {

using testing::LocalRecords;
using testing::LocalService;

constexpr size_t kDaemons = 3;
constexpr size_t kOwners = 3;  // of each daemon
constexpr absl::Duration kLease = absl::Seconds(6);
constexpr int kSteps = 4'000;

// Began some time ago, and runs as fast as the margin allows.
class DriftingClock final : public Clock {
 public:
  DriftingClock(const absl::Duration* passed, absl::Duration ahead, double speed)
      : passed_(*passed), ahead_(ahead), speed_(speed) {}
  BootTime Now() const override { return BootTime() + ahead_ + passed_ * speed_; }

 private:
  const absl::Duration& passed_;
  const absl::Duration ahead_;
  const double speed_;
};

class Schedule {
 public:
  explicit Schedule(uint64_t seed) : chance_(seed) {
    uv_loop_init(&loop_);
    for (size_t i = 0; i < kDaemons; ++i) daemons_.push_back(std::make_unique<Daemon>(this, i));
  }
  ~Schedule() {
    daemons_.clear();
    uv_run(&loop_, UV_RUN_DEFAULT);
    uv_loop_close(&loop_);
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
    BootTime valid_until;  // by its daemon's clock
    uint64_t renewal = 0;
  };

  struct Daemon final : StoreListener {
    Daemon(Schedule* run, size_t number)
        : run(*run),
          number(number),
          clock(&run->passed_, absl::Seconds(1 + run->Below(1'000'000)),
                1 + 0.009 * (static_cast<double>(run->Below(3)) - 1)) {
      auto made = std::make_unique<LocalService>(run->records_, &run->loop_);
      service = made.get();
      service->TakeOver();
      store = MakeVersionedStore(
          {.service = std::move(made), .clock = &clock, .random = [run] { return run->chance_(); }},
          &run->loop_);
      EXPECT_TRUE(store->Start(this).ok());
    }
    void OnStoreReply(StoreReply reply) override { run.OnReply(*this, reply); }
    void OnStoreEvent(StoreEvent /*event*/) override {}

    Schedule& run;
    const size_t number;
    DriftingClock clock;
    LocalService* service = nullptr;
    std::unique_ptr<Store> store;
    std::array<Owner, kOwners> owners;
    uint64_t next_id = 1;
  };

  uint64_t Below(uint64_t end) { return chance_() % end; }

  void Step() {
    Daemon& daemon = *daemons_[Below(kDaemons)];
    const uint64_t what = Below(1000);
    if (what < 350) {
      daemon.service->CarryOutSome(1 + Below(4));
    } else if (what < 700) {
      daemon.service->AnswerSome(1 + Below(4));
    } else if (what < 710) {
      TogglePin(daemon, daemon.owners[Below(kOwners)]);
    } else if (what < 730) {
      daemon.service->Hint({"default", "k"});
    } else if (what < 930) {
      Act(daemon, daemon.owners[Below(kOwners)]);
    } else if (what < 970) {
      passed_ += absl::Milliseconds(1 + Below(Below(10) == 0 ? 3'000 : 60));
    } else if (what < 975) {
      daemon.service->Break(/*applied=*/Below(2) == 0);
    } else {
      daemon.service->Mend();
    }
    daemon.store->Flush();
  }

  void TogglePin(const Daemon& daemon, const Owner& owner) {
    if (!std::exchange(records_->pinned, {}).empty()) return;
    if (owner.state == Owner::State::kHolds && owner.valid_until > daemon.clock.Now()) {
      records_->pinned.insert(owner.hold.name);
    }
  }

  void Act(Daemon& daemon, Owner& owner) {
    const BootTime now = daemon.clock.Now();
    if (owner.state == Owner::State::kHolds && owner.valid_until <= now) {
      owner.state = Owner::State::kIdle;  // it believes no more
    }
    const uint64_t id =
        daemon.next_id * kOwners + static_cast<uint64_t>(&owner - &daemon.owners[0]);
    StoreRequest request{.id = id, .op = {}};
    if (owner.state == Owner::State::kIdle) {
      const std::string name = absl::StrCat(daemon.number, "-", id);  // else it might take it again
      owner.hold = {
          {"default", "k"}, absl::StrCat("owner-", name), absl::StrCat("hold-", name), "s"};
      owner.state = Owner::State::kAsks;
      owner.renewal = 0;
      AcquireOp op;
      op.hold = owner.hold;
      op.lease = kLease;
      op.op_id = absl::StrCat("op-", owner.hold.hold_id);
      request.op = std::move(op);
    } else if (owner.state != Owner::State::kHolds || owner.renewal != 0) {
      return;
    } else if (Below(3) > 0) {
      owner.renewal = id;
      request.op = RenewOp{owner.hold, kLease};
    } else {
      owner.state = Owner::State::kGives;
      request.op = ReleaseOp{.hold = owner.hold, .op_id = absl::StrCat("give-", id)};
    }
    owner.sent = now;
    ++daemon.next_id;
    daemon.store->Submit(std::move(request));
  }

  static BootTime ValidUntil(const Owner& owner, absl::Duration lease) {
    return owner.sent + lease - SafetyMargin(lease);
  }

  void OnReply(Daemon& daemon, const StoreReply& reply) {
    Owner& owner = daemon.owners[reply.id % kOwners];
    if (owner.renewal == reply.id) {
      owner.renewal = 0;
      if (owner.state != Owner::State::kHolds) return;
      if (const auto* renewed = std::get_if<Renewed>(&reply.result)) {
        owner.valid_until =
            std::max(owner.valid_until, ValidUntil(owner, renewed->lease_remaining));
      } else if (std::holds_alternative<HoldGone>(reply.result)) {
        owner.state = Owner::State::kIdle;  // told so
      }
      return;
    }
    const auto* granted = std::get_if<Granted>(&reply.result);
    if (owner.state == Owner::State::kAsks && granted != nullptr) {
      return OnGranted(daemon, owner, *granted);
    }
    owner.state = Owner::State::kIdle;
  }

  void OnGranted(const Daemon& daemon, Owner& owner, const Granted& granted) {
    ++grants_;
    owner.state = Owner::State::kHolds;
    owner.valid_until = ValidUntil(owner, granted.lease_remaining);
    if (owner.valid_until <= daemon.clock.Now()) return;
    if (granted.token <= last_token_) {
      fault_ = absl::StrCat("token ", granted.token, " after ", last_token_);
    }
    last_token_ = granted.token;
    if (!records_->pinned.empty()) fault_ = absl::StrCat(owner.hold.hold_id, " got a pinned key");
    for (const auto& one : daemons_) {
      for (const Owner& other : one->owners) {
        const bool holds =
            other.state == Owner::State::kHolds && other.valid_until > one->clock.Now();
        if (holds && &other != &owner) {
          fault_ = absl::StrCat(other.hold.hold_id, " and ", owner.hold.hold_id, " hold it");
        }
      }
    }
  }

  std::mt19937_64 chance_;
  uv_loop_t loop_;
  absl::Duration passed_;
  const std::shared_ptr<LocalRecords> records_ = std::make_shared<LocalRecords>();
  std::vector<std::unique_ptr<Daemon>> daemons_;
  int64_t last_token_ = 0;
  size_t grants_ = 0;
  std::string fault_;
};

TEST(Chaos, NeverTwoHoldersAndTokensGrow) {
  const char* const one = std::getenv("HOLDFAST_VERSIONED_SEED");
  const uint64_t first = one != nullptr ? std::strtoull(one, nullptr, 10) : 1;
  size_t grants = 0;
  for (uint64_t seed = first; seed < first + (one != nullptr ? 1 : 300); ++seed) {
    Schedule schedule(seed);
    const std::string fault = schedule.Go();
    ASSERT_EQ(fault, "") << "HOLDFAST_VERSIONED_SEED=" << seed;
    grants += schedule.grants();
  }
  if (one == nullptr) {
    EXPECT_GT(grants, 1000u) << "nothing was tested";
  }
}

}  // namespace
}  // namespace holdfast::versioned
