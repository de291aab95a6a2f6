// SPDX-License-Identifier: Apache-2.0
//
// A seeded search for faults in the grace period (src/store/versioned/grace_record.h). Real stores
// run on one simulated service, which loses its data and is restored from backups, also from those
// made in a grace period. Daemons start and stop, clocks drift, and responses and record changes
// are late or lost. HOLDFAST_VERSIONED_SEED=N replays a run.
//
// It checks that no key has two holders, that nothing is granted for --max-lease after a loss, and
// that the grace period ends on time although no daemon lives that long.
//
// A daemon that cannot know of a loss grants locks, as the manual says. So its clients acquire only
// once it has noticed the loss, has been sent a new grace record, or --max-lease has passed. Until
// then it still runs, and may act on a restored grace record.
#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <deque>
#include <map>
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
namespace grace_search {

constexpr absl::Duration kMaxLease = absl::Seconds(10);
constexpr double kDrift = 0.009;
constexpr size_t kAll = SIZE_MAX;

// Delivers record changes apart from responses, as etcd's watch stream does.
class Service final : public testing::LocalService, private ServiceListener {
 public:
  explicit Service(const std::shared_ptr<testing::LocalRecords>& records)
      : LocalService(records, nullptr), shared_(*records) {}

  absl::Status Start(ServiceListener* listener) override {
    store_ = listener;
    return LocalService::Start(this);
  }
  void Stop() override { std::erase(shared_.services, this); }

  void DeliverChanges(size_t most) {
    for (; most > 0 && !changes_.empty(); --most) {
      auto [name, record] = std::move(changes_.front());
      changes_.pop_front();
      store_->OnRecordChanged(name, std::move(record));
    }
  }
  void ReportProgress() {
    if (connected_) store_->OnProgress(shared_.revision);
  }
  // With the next connection, the service says that this is other data.
  void ReportReplacement() { replaced_ = true; }

 private:
  void OnQueued(Queue /*queue*/) override {}
  void OnServiceUp(const std::string& detail) override {
    connected_ = true;
    store_->OnRevision(++shared_.revision, std::exchange(replaced_, false));
    store_->OnServiceUp(detail);
  }
  void OnServiceDown(const std::string& detail) override {
    connected_ = false;
    changes_.clear();
    store_->OnServiceDown(detail);
  }
  void OnRecordChanged(const KeyName& name, Snapshot now) override {
    changes_.emplace_back(name, std::move(now));
  }
  void OnNews(std::string /*news*/, int64_t /*revision*/) override {}
  void OnNewsMissed() override {}
  void OnAudience(bool /*listening*/) override {}

  testing::LocalRecords& shared_;
  ServiceListener* store_ = nullptr;
  std::deque<std::pair<KeyName, Snapshot>> changes_;
  bool connected_ = false;
  bool replaced_ = false;
};

// How often the runs have reached the cases that matter.
struct Coverage {
  int grants = 0;
  int restores_of_a_grace_period = 0;
  int starts_in_a_grace_period = 0;
};

class Run {
 public:
  Run(uint64_t seed, Coverage* coverage) : random_(seed), coverage_(*coverage) {
    records_->now = [this] { return now_; };
    records_->known_age = [unknown = absl::Seconds(Below(2))](absl::Duration age) {
      return std::max(age - unknown, absl::ZeroDuration());
    };
    for (auto& daemon : daemons_) Replace(daemon);
  }

  // Returns the first fault, or an empty string.
  std::string Search() {
    for (int step = 0; step < 3'000 && fault_.empty(); ++step) Step();
    if (fault_.empty()) CheckThatGraceEnds();
    return fault_;
  }

 private:
  // Times in the run are true times. Only a daemon's store reads that daemon's clock.
  struct Holder {
    HoldRef hold;
    int64_t token = 0;  // 0: not granted yet
    BootTime valid_until = {};
  };
  struct Sent {
    std::shared_ptr<Holder> holder;
    BootTime at;
  };

  struct Daemon final : StoreListener, Clock {
    struct Timer final : Alarm {
      explicit Timer(Daemon* daemon) : daemon(*daemon) {}
      void Set(absl::Duration after) override { daemon.timer_due = daemon.Now() + after; }
      Daemon& daemon;
    };

    explicit Daemon(Run* run)
        : run(*run),
          ahead(absl::Seconds(run->Below(1'000'000))),
          speed(1 + kDrift * (static_cast<double>(run->Below(3)) - 1)) {
      auto made = std::make_unique<Service>(run->records_);
      service = made.get();
      store = MakeVersionedStore({.service = std::move(made),
                                  .clock = this,
                                  .random = [run] { return run->random_(); },
                                  .max_lease = kMaxLease,
                                  .log_error = [this](const std::string&) { informed = true; }},
                                 [this](std::function<void()> callback) {
                                   on_timer = std::move(callback);
                                   return std::make_unique<Timer>(this);
                                 });
      EXPECT_TRUE(store->Start(this).ok());
    }
    BootTime Now() const override { return BootTime() + ahead + (run.now_ - BootTime()) * speed; }
    void OnStoreReply(StoreReply reply) override { run.OnReply(*this, reply); }
    void OnStoreEvent(StoreEvent event) override {
      if (event.kind == StoreEvent::Kind::kForgot) run.Reclaim(*this);
    }

    Run& run;
    const absl::Duration ahead;
    const double speed;
    bool informed = false;  // of the last loss
    BootTime timer_due = BootTime::Infinite();
    std::function<void()> on_timer;
    std::shared_ptr<Holder> holder;  // the last one that it granted
    std::map<uint64_t, Sent> sent;
    Service* service = nullptr;
    std::unique_ptr<Store> store;
  };

  uint64_t Below(uint64_t end) { return random_() % end; }
  bool HasGraceRecord() const { return records_->records.contains(GraceRecordName()); }
  bool IsValid(const std::shared_ptr<Holder>& holder) const {
    return holder != nullptr && holder->valid_until > now_;
  }

  void Step() {
    std::unique_ptr<Daemon>& daemon = daemons_[Below(daemons_.size())];
    Service& service = *daemon->service;
    const uint64_t what = Below(1000);
    if (what < 270) {
      service.CarryOutSome(1 + Below(3));
    } else if (what < 540) {
      service.AnswerSome(1 + Below(3));
    } else if (what < 620) {
      service.DeliverChanges(1);
    } else if (what < 650) {
      DeliverAll(*daemon);
    } else if (what < 790) {
      Act(*daemon);
    } else if (what < 870) {
      Pass(absl::Milliseconds(1 + Below(Below(8) == 0 ? 6'000 : 200)));
    } else if (what < 950) {
      service.Mend();
    } else if (what < 975) {
      service.ReportProgress();
    } else if (what < 981) {
      service.Break(/*applied=*/Below(2) == 0);
    } else if (what < 991) {
      Replace(daemon);
    } else if (what < 996) {
      backups_.push_back(*records_);
    } else {
      Restore(backups_[backups_.size() - 1 - Below(std::min<size_t>(backups_.size(), 4))]);
    }
    daemon->store->Flush();
    // No older record has a revision above the backup's.
    reported_ = reported_ || (HasGraceRecord() &&
                              records_->records[GraceRecordName()].revision > restored_revision_);
  }

  void DeliverAll(Daemon& daemon) {
    daemon.service->AnswerSome(kAll);
    daemon.service->DeliverChanges(kAll);
    daemon.informed = daemon.informed || reported_;
  }

  void Pass(absl::Duration span) {
    now_ = now_ + span;
    for (const auto& daemon : daemons_) {
      if (daemon->timer_due > daemon->Now()) continue;
      daemon->timer_due = BootTime::Infinite();
      daemon->on_timer();
    }
  }

  // The clients of the daemon that stops keep their locks until their leases end.
  void Replace(std::unique_ptr<Daemon>& daemon) {
    if (daemon != nullptr) daemon->service->Break(/*applied=*/Below(2) == 0);
    daemon = std::make_unique<Daemon>(this);
    if (HasGraceRecord()) ++coverage_.starts_in_a_grace_period;
  }

  void Restore(const testing::LocalRecords& backup) {
    const bool is_detected = Below(2) == 0;
    for (const auto& daemon : daemons_) {
      daemon->service->Break(/*applied=*/false);
      daemon->informed = false;
      if (is_detected) daemon->service->ReportReplacement();
    }
    records_->records = backup.records;
    records_->revision = restored_revision_ = backup.revision;
    lost_at_ = now_;
    reported_ = false;
    if (HasGraceRecord()) ++coverage_.restores_of_a_grace_period;
  }

  void Act(Daemon& daemon) {
    if (!IsValid(daemon.holder)) {
      if (daemon.informed || now_ >= lost_at_ + kMaxLease) Acquire(daemon, absl::StrCat(Below(3)));
    } else if (Below(3) > 0) {
      Send(daemon, daemon.holder, RenewOp{daemon.holder->hold, kMaxLease});
    } else {
      daemon.holder->valid_until = {};
      Send(daemon, daemon.holder, ReleaseOp{.hold = daemon.holder->hold, .op_id = "release"});
    }
  }

  static AcquireOp AcquireOf(const Holder& holder) {
    AcquireOp op;
    op.hold = holder.hold;
    op.lease = kMaxLease;
    return op;
  }

  void Acquire(Daemon& daemon, const std::string& key) {
    const std::string id = absl::StrCat("hold-", next_id_);
    const auto holder = std::make_shared<Holder>(Holder{{{"default", key}, id, id, id}});
    AcquireOp op = AcquireOf(*holder);
    op.op_id = id;
    Send(daemon, holder, std::move(op));
  }

  void Reclaim(Daemon& daemon) {
    if (!IsValid(daemon.holder)) return;
    AcquireOp op = AcquireOf(*daemon.holder);
    op.operation = operation::Reclaim{.token = daemon.holder->token};
    Send(daemon, daemon.holder, std::move(op));
  }

  void Send(Daemon& daemon, const std::shared_ptr<Holder>& holder, decltype(StoreRequest::op) op) {
    daemon.sent[next_id_] = {holder, now_};
    daemon.store->Submit({.id = next_id_++, .op = std::move(op)});
  }

  void OnReply(Daemon& daemon, const StoreReply& reply) {
    const Sent sent = std::move(daemon.sent.extract(reply.id).mapped());
    Holder& holder = *sent.holder;
    const auto extend = [&](absl::Duration lease) {
      const BootTime until = sent.at + (lease - SafetyMargin(lease)) / daemon.speed;
      holder.valid_until = std::max(holder.valid_until, until);
    };
    const auto* granted = std::get_if<Granted>(&reply.result);
    const auto* renewed = std::get_if<Renewed>(&reply.result);
    if (granted != nullptr && holder.token == 0) {
      holder.token = granted->token;
      extend(granted->lease_remaining);
      daemon.holder = sent.holder;
      CheckGrant(sent.holder);
    } else if (IsValid(sent.holder) && (granted != nullptr || renewed != nullptr)) {
      extend(granted != nullptr ? granted->lease_remaining : renewed->lease_remaining);
    }
  }

  void CheckGrant(const std::shared_ptr<Holder>& holder) {
    ++coverage_.grants;
    const KeyName& name = holder->hold.name;
    if (now_ < lost_at_ + kMaxLease / (1 + kDrift)) {
      fault_ = absl::StrCat("a grant ", absl::FormatDuration(now_ - lost_at_), " after a loss");
    }
    if (!IsValid(holder)) return;
    if (IsValid(holders_[name])) fault_ = absl::StrCat("key ", name.key, " has two holders");
    holders_[name] = holder;
  }

  // The faults stop, and from now on each daemon lives for three seconds.
  void CheckThatGraceEnds() {
    const BootTime due = now_ + kMaxLease + absl::Seconds(2);
    for (size_t i = 0; now_ < due; ++i) {
      RunWithoutFaults();
      Pass(absl::Seconds(1));
      Replace(daemons_[i % daemons_.size()]);
    }
    RunWithoutFaults();
    for (const auto& daemon : daemons_) {
      const KeyName name{"default", absl::StrCat("unused-", next_id_)};
      Acquire(*daemon, std::string(name.key));
      RunWithoutFaults();
      if (!IsValid(holders_[name])) fault_ = "the grace period has not ended";
    }
    if (fault_.empty() && HasGraceRecord()) fault_ = "the grace record was not removed";
  }

  void RunWithoutFaults() {
    for (int round = 0; round < 12; ++round) {
      for (const auto& daemon : daemons_) {
        daemon->service->Mend();
        daemon->store->Flush();
        daemon->service->CarryOutSome(kAll);
        DeliverAll(*daemon);
      }
    }
  }

  std::mt19937_64 random_;
  Coverage& coverage_;
  BootTime now_ = BootTime() + absl::Hours(1);
  const std::shared_ptr<testing::LocalRecords> records_ = std::make_shared<testing::LocalRecords>();
  std::vector<testing::LocalRecords> backups_{1};  // the first is empty
  BootTime lost_at_;
  int64_t restored_revision_ = 0;
  bool reported_ = false;  // the grace record has been written since the last loss
  std::map<KeyName, std::shared_ptr<Holder>> holders_;
  uint64_t next_id_ = 1;
  std::string fault_;
  std::array<std::unique_ptr<Daemon>, 3> daemons_;
};

TEST(GraceSearch, NothingIsGrantedInAGracePeriodAndItEnds) {
  const char* const one = std::getenv("HOLDFAST_VERSIONED_SEED");
  const uint64_t first = one != nullptr ? std::strtoull(one, nullptr, 10) : 1;
  const uint64_t runs = one != nullptr ? 1 : 500;
  Coverage coverage;
  for (uint64_t seed = first; seed < first + runs; ++seed) {
    ASSERT_EQ(grace_search::Run(seed, &coverage).Search(), "")
        << "HOLDFAST_VERSIONED_SEED=" << seed;
  }
  if (one != nullptr) return;
  EXPECT_GT(coverage.grants, 2'500);
  EXPECT_GT(coverage.restores_of_a_grace_period, 500);
  EXPECT_GT(coverage.starts_in_a_grace_period, 2'500);
}

}  // namespace grace_search
}  // namespace holdfast::versioned
