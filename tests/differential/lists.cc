// SPDX-License-Identifier: Apache-2.0
#include "tests/differential/lists.h"

#include <algorithm>
#include <random>
#include <utility>

#include "absl/strings/str_cat.h"
#include "src/base/limits.h"
#include "src/base/lock_modes.h"
#include "src/store/table/lock_table.h"

namespace holdfast::testing {
namespace {

constexpr int kSteps = 25;
// Years after the server's real time, by which no key of a list ends: in 2030, and for some lists
// in 2033, when tokens have 16 digits, which the fast release checks in another way.
constexpr int64_t kStartUnixMs = int64_t{1'893'456'000'000};
constexpr int64_t kLateStartUnixMs = int64_t{2'000'000'000'000};

struct ListClock final : public WallClock {
  int64_t UnixMillis() const override { return unix_ms; }
  int64_t unix_ms = 0;
};

// An acquire that may be tried again, and the hold that it got.
struct Attempt {
  std::string daemon;
  AcquireOp op;
  bool in_line = false;
};

class ListMaker {
 public:
  explicit ListMaker(uint64_t seed)
      : random_(seed),
        crowded_(seed % 8 == 0),
        nested_(seed % 32 == 8),
        plain_(seed % 8 == 6),
        fails_over_(seed % 8 == 3 || seed % 32 == 16),
        start_ms_(seed % 4 == 1 ? kLateStartUnixMs : kStartUnixMs) {
    clock_.unix_ms = start_ms_;
    for (const KeyName& name : KeysOfLists()) {
      modes_.push_back(plain_ || Chance(crowded_ && !nested_ ? 10 : 50) ? Mode::kExclusive
                                                                        : AnyMode());
      delays_.push_back(absl::Milliseconds(!plain_ && Chance(20) ? Pick(4) * 100 + 1 : 0));
      static_cast<void>(name);
    }
  }

  std::vector<Step> Make() {
    std::vector<Step> list;
    for (int i = 0; i < kSteps; ++i) list.push_back(MakeStep());
    return list;
  }

 private:
  uint64_t Pick(uint64_t n) { return random_() % n; }
  Mode AnyMode() { return kLockModes[Pick(kLockModes.size())].mode; }
  bool Chance(uint64_t percent) { return Pick(100) < percent; }
  template <typename T>
  T& PickFrom(std::vector<T>& items) {
    return items[Pick(items.size())];
  }
  BootTime Now() const {
    return BootTime::FromNanos((clock_.unix_ms - start_ms_ + 1'000) * 1'000'000);
  }
  // Ends are 3 ms off all moments of a list, and sums of two are off them, too: at the very
  // millisecond of an end Redis may still have what the table has not.
  absl::Duration Span(uint64_t tens, uint64_t least = 1) {
    return absl::Milliseconds(10 * (least + Pick(tens)) + 3);
  }

  Step MakeStep() {
    Step step;
    Pass();
    step.unix_ms = clock_.unix_ms;
    if (fails_over_ && clock_.unix_ms >= grace_ms_ && Chance(15)) FailOver(&step);
    Beat(&step);
    step.daemon = Daemon();
    const bool in_grace = clock_.unix_ms < grace_ms_;
    if (in_grace && Chance(80)) {
      // The embedded table lets an owner take again what he holds, since its data is never older
      // than a release. Whom it refuses stands in line, as everywhere.
      for (uint64_t n = 1 + Pick(crowded_ ? 12 : 4); n > 0; --n) {
        if (Chance(70) && !attempts_.empty()) {
          Ask(&step, MakeReclaim());
        } else if (Chance(50) && !attempts_.empty()) {
          Ask(&step, MakeVouched());
        } else {
          Ask(&step, MakeRelease());
        }
      }
    } else if (Chance(8)) {
      Ask(&step, MakeForce());
    } else if (Chance(12)) {
      for (uint64_t n = 1 + Pick(3); n > 0; --n) Ask(&step, MakeRenew());
    } else if (in_grace) {
      Ask(&step, MakeRenew());
    } else if (fails_over_ && Chance(15) && !attempts_.empty()) {
      Ask(&step, MakeReclaim());  // too late, but for who holds the key all the same
    } else {
      const uint64_t most = nested_ ? 24 : crowded_ ? 12 : plain_ ? 1 : 3;
      for (uint64_t n = 1 + Pick(most); n > 0; --n) AskApplied(&step);
    }
    Answer(&step);
    return step;
  }

  // To an empty server, or to one whose data may be old.
  void FailOver(Step* step) {
    step->forgets = Chance(70);
    grace_ms_ = clock_.unix_ms + absl::ToInt64Milliseconds(Span(60, 20));
    step->grace_ms = grace_ms_;
    table_.SetGrace(Now() + absl::Milliseconds(grace_ms_ - clock_.unix_ms));
    if (!step->forgets) return;
    for (const KeyName& name : KeysOfLists()) table_.Restore(name, std::nullopt);
  }

  // Of somebody who may hold the key, and asks only for that.
  AcquireOp MakeVouched() {
    AcquireOp op = MakeReclaim();
    op.hold.hold_id = absl::StrCat("h", ++holds_made_);
    op.operation = operation::Probe{{.silent = true}, /*vouched=*/true};
    op.held_for = absl::ZeroDuration();
    return op;
  }

  AcquireOp MakeReclaim() {
    AcquireOp op = PickFrom(attempts_).op;
    op.op_id.clear();
    const int64_t newest = std::max<int64_t>(tokens_.last(), 100);
    op.operation = operation::Reclaim{.token = newest - 20 + static_cast<int64_t>(Pick(25)),
                                      .count = static_cast<uint32_t>(1 + Pick(3))};
    op.held_for = absl::Milliseconds(10 * Pick(3));
    // Ops of the same holder, which the hold may or may not remember, and later requests repeat.
    for (const auto& attempt : attempts_) {
      const HoldRef& hold = attempt.op.hold;
      const SharedText& op_id = attempt.op.op_id;
      std::vector<SharedText>& ops = std::get<operation::Reclaim>(op.operation).ops;
      const bool same = !hold.session.empty() && hold.session == op.hold.session &&
                        hold.owner == op.hold.owner && !op_id.empty();
      const bool fits = ops.size() < limits::kOpsPerHold && std::ranges::count(ops, op_id) == 0;
      if (same && fits && Chance(60)) ops.push_back(op_id);
    }
    return op;
  }

  void Pass() {
    if (Chance(50)) return;
    int64_t ms = 10 * static_cast<int64_t>(1 + Pick(8));
    if (Chance(25)) ms = 10 * static_cast<int64_t>(1 + Pick(80));
    if (Chance(4)) ms = 10 * static_cast<int64_t>(1 + Pick(350));
    for (const KeyName& name : KeysOfLists()) {
      if (Look(name).kept_for == absl::Milliseconds(ms)) ms += 10;  // the end of kClaimTime
    }
    if (clock_.unix_ms + ms < start_ms_ + 50'000) clock_.unix_ms += ms;
  }

  // The third daemon falls silent in some lists.
  std::string Daemon() {
    if (Chance(2)) third_is_dead_ = true;
    return absl::StrCat("daemon-", 1 + Pick(third_is_dead_ ? 2 : 3));
  }

  void Beat(Step* step) {
    for (int n = 1; n <= (third_is_dead_ ? 2 : 3); ++n) {
      step->beats.push_back(absl::StrCat("daemon-", n));
      table_.Beat(step->beats.back(), Now());
    }
  }

  static void Ask(Step* step, decltype(StoreRequest::op) op) {
    StoreRequest request;
    request.id = step->requests.size() + 1;
    request.op = std::move(op);
    step->requests.push_back(std::move(request));
  }

  void AskApplied(Step* step) {
    const uint64_t dice = Pick(100);
    if (dice < (crowded_ ? 55 : 35)) {
      Ask(step, MakeAcquire(step->daemon));
    } else if (dice < 65) {
      const ReleaseOp release = MakeRelease();
      Ask(step, release);
      // As the engine does: the waiter of a daemon goes with the release in front of it.
      if (Chance(plain_ ? 80 : 30)) AskWaiter(step, release.hold.name);
    } else if (dice < 85) {
      AskWaiter(step, AnyKey());
    } else if (dice < 93) {
      Ask(step, MakePassOn(step->daemon));
    } else if (!attempts_.empty()) {
      Attempt& again = PickFrom(attempts_);
      if (operation::Attempt* const attempt = again.op.attempt()) {
        attempt->others_wait = HasLine(again.op.hold.name);
        if (attempt->place.number > 0) attempt->place.number = ++numbers_;  // in order of arrival
      }
      if (again.daemon == step->daemon) Ask(step, Chance(70) ? again.op : AnotherAttempt(again.op));
    }
    if (step->requests.empty()) Ask(step, MakeAcquire(step->daemon));
  }

  uint32_t Limit() const { return crowded_ ? 20 : 2; }

  KeyName AnyKey() { return KeysOfLists()[nested_ && Chance(80) ? 0 : Pick(KeysOfLists().size())]; }
  size_t IndexOf(const KeyName& name) const { return name == KeysOfLists()[0] ? 0 : 1; }

  // Whose records Redis can end with their keys.
  absl::Duration LongLease() {
    return Chance(plain_ ? 60 : 15) ? absl::Seconds(10) : absl::ZeroDuration();
  }

  AcquireOp MakeAcquire(const std::string& daemon) {
    AcquireOp op;
    const KeyName name = AnyKey();
    // Owners are known to one daemon each, but for one.
    const uint64_t who = nested_ && Chance(97) ? 0 : Pick(crowded_ ? 25 : 3);
    op.hold = {name,
               who == 0 ? "owner-of-all-the-daemons"
                        : absl::StrCat("owner-", who, "-of-", daemon, "-only"),
               absl::StrCat("h", ++holds_made_),
               Chance(nested_ ? 95 : 60) ? absl::StrCat("s", Pick(nested_ ? 500 : 2)) : "", 1};
    op.mode = modes_[IndexOf(name)];
    if (RulesOf(op.mode).limited) op.limit = Limit();
    op.lease = Span(nested_ ? 2000 : crowded_ ? 160 : 80) + LongLease();
    op.release_delay = delays_[IndexOf(name)];
    if (Chance(85)) op.op_id = absl::StrCat("op-", holds_made_);
    op.attempt()->others_wait = HasLine(name);
    if (!plain_ || Chance(10)) AddTerms(&op);
    attempts_.push_back({daemon, op});
    return op;
  }

  // What most do without.
  void AddTerms(AcquireOp* op) {
    if (Chance(10)) op->mode = AnyMode();
    op->limit = RulesOf(op->mode).limited ? Limit() + (Chance(95) ? 0 : 1) : 0;
    op->own_limit = op->limit > 0 && holds_made_ % 4 == 0;
    if (op->own_limit && holds_made_ % 16 == 0) ++op->limit;
    operation::Attempt attempt = *op->attempt();
    attempt.refuse_reentry = Chance(6);
    attempt.others_wait = attempt.others_wait || Chance(10);
    op->operation = operation::Acquire{attempt};
    if (Chance(8)) op->operation = operation::Probe{attempt};
    if (Chance(4)) op->operation = operation::Replay{};
    if (Chance(20)) op->max_hold = Span(100);
    if (Chance(12)) op->min_hold = Span(60);
    if (Chance(20)) op->note = absl::StrCat("note ", holds_made_);
    if (Chance(2) && holds_made_ > 3) op->hold.hold_id = absl::StrCat("h", holds_made_ - 2);
  }

  // The same command, as another daemon runs it.
  AcquireOp AnotherAttempt(AcquireOp op) {
    op.hold.hold_id = absl::StrCat("h", ++holds_made_);
    return op;
  }

  static const KeyName& NameOf(const StoreRequest& request) {
    if (const auto* op = std::get_if<AcquireOp>(&request.op)) return op->hold.name;
    if (const auto* op = std::get_if<ReleaseOp>(&request.op)) return op->hold.name;
    if (const auto* op = std::get_if<RenewOp>(&request.op)) return op->hold.name;
    if (const auto* op = std::get_if<PassOnOp>(&request.op)) return op->name;
    return std::get<ForceOp>(request.op).name;
  }

  KeyReport Look(const KeyName& name) {
    StoreRequest look;
    look.op = InspectOp{name};
    return std::get<KeyReport>(table_.Apply(look, Now()).result);
  }
  bool HasLine(const KeyName& name) { return !Look(name).line.empty(); }

  // One that waits already tries again, or another begins to.
  void AskWaiter(Step* step, const KeyName& name) {
    std::vector<size_t> here;
    for (size_t i = 0; i < waiters_.size(); ++i) {
      if (waiters_[i].daemon == step->daemon && waiters_[i].op.hold.name == name) here.push_back(i);
    }
    if (!here.empty() && Chance(60)) {
      Attempt& waiter = waiters_[PickFrom(here)];
      operation::Attempt& attempt = *waiter.op.attempt();
      if (waiter.in_line) {
        const bool shared = attempt.place.number == 0 && Chance(20);
        attempt.queue = shared ? QueueAction::kRequeue : QueueAction::kDequeue;
      }
      attempt.others_wait = HasLine(name) || Chance(20);
      return Ask(step, waiter.op);
    }
    AcquireOp op = MakeAcquire(step->daemon);
    op.hold.name = name;
    op.mode = modes_[IndexOf(name)];
    op.limit = RulesOf(op.mode).limited ? Limit() : 0;
    op.own_limit = op.own_limit && op.limit > 0;
    op.release_delay = delays_[IndexOf(name)];
    op.operation = operation::Acquire{{
        .queue = QueueAction::kEnqueue,
        .place = {step->daemon, Chance(50) ? ++numbers_ : 0},
        .others_wait = HasLine(name),
        .refuse_reentry = op.attempt() != nullptr && op.attempt()->refuse_reentry,
    }};
    attempts_.back().op = op;
    waiters_.push_back({step->daemon, op});
    Ask(step, op);
  }

  HoldRef AnyHold() {
    if (attempts_.empty()) return {AnyKey(), "nobody-who-was-ever-heard-of", "h", "", 1};
    // Mostly one of the last.
    const size_t last = std::min<size_t>(attempts_.size(), Chance(80) ? (crowded_ ? 30 : 6) : 100);
    HoldRef hold = attempts_[attempts_.size() - 1 - Pick(last)].op.hold;
    const KeyReport report = Look(hold.name);
    for (const HolderState& holder : report.holders) {
      const bool same = holder.owner == hold.owner && holder.session == hold.session;
      if (same) hold.hold_id = holder.hold_id;
    }
    if (Chance(3)) hold.epoch = 2;
    return hold;
  }

  ReleaseOp MakeRelease() {
    ReleaseOp op;
    op.hold = AnyHold();
    const uint64_t dice = Pick(100);
    op.kind = dice < 60 ? ReleaseKind::kOne : dice < 80 ? ReleaseKind::kAll : ReleaseKind::kUndo;
    if (op.kind == ReleaseKind::kUndo) {
      for (const Attempt& attempt : attempts_) {
        const HoldRef& hold = attempt.op.hold;
        const bool same = hold.owner == op.hold.owner && hold.session == op.hold.session;
        if (!same || hold.name != op.hold.name || Chance(30)) continue;
        op.op_id = attempt.op.op_id;
        if (Chance(60)) op.hold.hold_id = hold.hold_id;
      }
    } else if (Chance(70)) {
      op.op_id = absl::StrCat("release-", Chance(85) ? ++releases_ : releases_);
    }
    op.repeated = op.kind == ReleaseKind::kOne && Chance(15);
    return op;
  }

  RenewOp MakeRenew() {
    RenewOp op{AnyHold(), Span(100) + LongLease(), Mode::kExclusive};
    op.mode = Chance(90) ? modes_[IndexOf(op.hold.name)] : Mode::kShared;
    return op;
  }

  ForceOp MakeForce() {
    ForceOp op;
    const HoldRef hold = AnyHold();
    op.name = hold.name;
    if (Chance(60)) op.hold_id = hold.hold_id;
    op.immediate = Chance(50);
    if (!op.immediate && Chance(40)) op.within = Span(40);
    return op;
  }

  PassOnOp MakePassOn(const std::string& daemon) {
    PassOnOp op;
    op.name = AnyKey();
    op.place = {daemon, 0};
    op.kind = static_cast<PassOnOp::Kind>(Pick(4));
    if (op.kind == PassOnOp::Kind::kUnclaimed) {
      op.place.daemon = absl::StrCat("daemon-", 1 + Pick(3));
    } else if (op.kind != PassOnOp::Kind::kLeaveAll) {
      // A waiter gives up.
      for (size_t i = 0; i < waiters_.size(); ++i) {
        if (waiters_[i].daemon != daemon || waiters_[i].op.hold.name != op.name) continue;
        op.place = waiters_[i].op.attempt()->place;
        waiters_.erase(waiters_.begin() + static_cast<std::ptrdiff_t>(i));
        break;
      }
    }
    return op;
  }

  void Answer(Step* step) {
    const std::vector<StoreRequest>& requests = step->requests;
    for (size_t i = 0; i < requests.size(); ++i) {
      const bool followed = i + 1 < requests.size() && FollowsRelease(requests[i], requests[i + 1]);
      step->answers.push_back(table_.Apply(requests[i], Now(), followed).result);
      Learn(requests[i], step->answers.back());
    }
    for (const KeyName& name : KeysOfLists()) {
      const bool touched =
          std::any_of(requests.begin(), requests.end(),
                      [&](const StoreRequest& request) { return NameOf(request) == name; });
      if (touched || Chance(10)) step->looks.push_back(name);
    }
    for (const KeyName& name : step->looks) step->answers.emplace_back(Look(name));
    table_.TakeFreed();
  }

  void Learn(const StoreRequest& request, const Result& answer) {
    const auto* op = std::get_if<AcquireOp>(&request.op);
    if (op == nullptr || op->attempt() == nullptr || !Waits(op->attempt()->queue)) return;
    for (size_t i = 0; i < waiters_.size(); ++i) {
      if (waiters_[i].op.hold.hold_id != op->hold.hold_id) continue;
      if (std::holds_alternative<Busy>(answer)) {
        waiters_[i].in_line = true;
      } else {
        waiters_.erase(waiters_.begin() + static_cast<std::ptrdiff_t>(i));
      }
      return;
    }
  }

  std::mt19937_64 random_;
  const bool crowded_;  // many hold a key
  const bool nested_;   // or one owner does through many sessions
  const bool plain_;    // most requests are ordinary ones, one at a time
  const bool fails_over_;
  const int64_t start_ms_;
  ListClock clock_;
  table::TokenCounter tokens_{&clock_, 0};
  table::LockTable table_{&tokens_};
  std::vector<Mode> modes_;  // a key's, mostly
  std::vector<absl::Duration> delays_;
  std::vector<Attempt> attempts_;
  std::vector<Attempt> waiters_;
  uint64_t holds_made_ = 0;
  uint64_t releases_ = 0;
  uint64_t numbers_ = 0;
  int64_t grace_ms_ = 0;
  bool third_is_dead_ = false;
};

}  // namespace

const std::vector<KeyName>& KeysOfLists() {
  static const std::vector<KeyName> kKeys = {{"default", "a"}, {"default", "b"}};
  return kKeys;
}

std::vector<Step> MakeList(uint64_t seed) { return ListMaker(seed).Make(); }

}  // namespace holdfast::testing
