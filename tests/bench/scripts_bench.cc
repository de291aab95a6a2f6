// SPDX-License-Identifier: Apache-2.0
//
// How long one call of the Redis store keeps the server from everybody else, by the server's own
// measure. Ends with 0 whatever the figures are, and with 1 if it could not measure them.
#include <cstdio>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "src/base/limits.h"
#include "tests/bench/report.h"
#include "tests/bench/script_client.h"
#include "tests/support/redis_server.h"

namespace {

using namespace holdfast;
using namespace holdfast::testing;

constexpr size_t kCrowd = limits::kMaxHoldsPerKey;
constexpr int kRounds = 100;
constexpr double kMostMicros = 1500;

AcquireOp Attempt(const std::string& key, size_t n, Mode mode) {
  AcquireOp op;
  op.hold = {{"default", key},
             absl::StrCat("owner-of-sixteen-bytes-", n),
             absl::StrCat("hold-", key, "-", n),
             "session",
             1};
  op.mode = mode;
  op.limit = mode == Mode::kPermit ? kCrowd : 0;
  op.lease = absl::Seconds(29);
  op.note = std::string(limits::kMaxNoteBytes, 'n');
  op.op_id = absl::StrCat("op-", n);
  return op;
}

class Scripts {
 public:
  bool Start() {
    server_ = RedisServer::Start({"--slowlog-log-slower-than", "0", "--slowlog-max-len", "100000"});
    if (server_ == nullptr) return false;
    return client_.Start(*server_, absl::Seconds(30));
  }

  Result Ask(decltype(StoreRequest::op) op) { return client_.Ask(std::move(op)); }

  // In one turn.
  void AskAll(const std::vector<AcquireOp>& ops) { client_.AskAll(ops); }

  // In one turn.
  void Renew(const std::vector<AcquireOp>& holds) {
    std::vector<RenewOp> renewals;
    for (const AcquireOp& op : holds) renewals.push_back({op.hold, op.lease});
    client_.AskAll(renewals);
  }

  void Fill(const std::string& key, size_t n, Mode mode, absl::Duration lease = absl::Seconds(29)) {
    std::vector<AcquireOp> ops;
    for (size_t i = 0; i < n; ++i) {
      ops.push_back(Attempt(key, i, mode));
      ops.back().lease = lease;
    }
    AskAll(ops);
  }

  void LetPass(absl::Duration span) { client_.LetPass(span); }

  // What each call took that `act` asks for, in microseconds.
  std::vector<double> Calls(const std::function<void()>& act) {
    server_->Run({"SLOWLOG", "RESET"});
    act();
    std::vector<double> calls;
    const RawReply log = server_->Run({"SLOWLOG", "GET", "-1"});
    for (size_t i = 1; i < log.size(); ++i) {
      int64_t micros = 0;
      if (log[i] == "EVALSHA" && absl::SimpleAtoi(log[i - 1], &micros)) {
        calls.push_back(static_cast<double>(micros));
      }
    }
    return calls;
  }

 private:
  std::unique_ptr<RedisServer> server_;
  bench::ScriptClient client_;
};

class Rows {
 public:
  explicit Rows(Scripts* scripts) : scripts_(scripts) {}

  // The calls of a row are alike, so their median counts: in the middle of one another program may
  // have had the core. `after` is not measured.
  void Measure(
      const std::string& name, const std::function<void()>& act,
      const std::function<void()>& after = [] {}, int rounds = kRounds) {
    bench::Figure figure{"", name, "us", "", bench::Figure::Wanted::kValueAtMost, kMostMicros};
    for (int round = 0; round < rounds; ++round) {
      const std::vector<double> calls = scripts_->Calls(act);
      figure.values.insert(figure.values.end(), calls.begin(), calls.end());
      after();
    }
    report_.Add(std::move(figure));
  }

  std::string Table() const { return report_.Table(); }

 private:
  Scripts* const scripts_;
  bench::Report report_;
};

void MeasureReaders(Scripts& scripts, Rows& rows) {
  scripts.Fill("readers", kCrowd - 1, Mode::kShared);
  const AcquireOp last = Attempt("readers", kCrowd, Mode::kShared);
  const auto join = [&] { scripts.Ask(last); };
  const auto leave = [&] { scripts.Ask(ReleaseOp{last.hold, ReleaseKind::kOne, ""}); };
  rows.Measure("join of the 1,000th reader", join, leave);
  join();
  rows.Measure("its renewal", [&] { scripts.Ask(RenewOp{last.hold, last.lease, Mode::kShared}); });
  rows.Measure("its release", leave, join);
  int times = 0;
  rows.Measure("a re-entry among 1,000 readers", [&] {
    AcquireOp again = last;
    again.op_id = absl::StrCat("again-", ++times);
    scripts.Ask(again);
  });
  rows.Measure("a writer's refusal among 1,000 readers",
               [&] { scripts.Ask(Attempt("readers", kCrowd + 1, Mode::kExclusive)); });
  rows.Measure("a step of an inspection of them", [&] { scripts.Ask(InspectOp{last.hold.name}); });
  scripts.Ask(WatchOp{"default", "readers"});
  scripts.Ask(ReleaseOp{last.hold, ReleaseKind::kAll, ""});
  rows.Measure("join of the 1,000th reader, watched", join, leave);
}

void MeasurePermits(Scripts& scripts, Rows& rows) {
  scripts.Fill("permits", kCrowd - 1, Mode::kPermit);
  const AcquireOp last = Attempt("permits", kCrowd, Mode::kPermit);
  const auto take = [&] { scripts.Ask(last); };
  const auto give = [&] { scripts.Ask(ReleaseOp{last.hold, ReleaseKind::kOne, ""}); };
  rows.Measure("the last of 1,000 permits", take, give);
  take();
  rows.Measure("its release", give, take);
  rows.Measure("a refusal where 1,000 permits are taken",
               [&] { scripts.Ask(Attempt("permits", kCrowd + 1, Mode::kPermit)); });
}

void MeasureExpiry(Scripts& scripts, Rows& rows) {
  int round = 0;
  std::string key;
  const auto prepare = [&] {
    key = absl::StrCat("expired-", ++round);
    scripts.Ask(Attempt(key, kCrowd, Mode::kShared));
    scripts.Fill(key, kCrowd - 1, Mode::kShared, absl::Milliseconds(900));
    scripts.LetPass(absl::Seconds(1));
  };
  prepare();
  rows.Measure(
      "the first join after 999 leases were over",
      [&] { scripts.Ask(Attempt(key, kCrowd + 1, Mode::kShared)); }, prepare, 3);
}

void MeasureSets(Scripts& scripts, Rows& rows) {
  std::vector<AcquireOp> set;
  for (size_t k = 0; k < limits::kMaxKeysPerAcquireAll; ++k) {
    const std::string key = absl::StrCat("set-", k);
    scripts.Fill(key, 400, Mode::kShared);
    set.push_back(Attempt(key, kCrowd, Mode::kExclusive));
  }
  rows.Measure("16 keys of 400 readers each, for a writer", [&] { scripts.AskAll(set); });
  std::vector<AcquireOp> readers;
  for (size_t n = 0; n < 64; ++n) readers.push_back(Attempt("set-2", kCrowd + n, Mode::kShared));
  rows.Measure(
      "64 readers join one of them in one turn", [&] { scripts.AskAll(readers); },
      [&] {
        for (const AcquireOp& op : readers) scripts.Ask(ReleaseOp{op.hold, ReleaseKind::kAll, ""});
      });
  std::vector<AcquireOp> many;
  for (size_t n = 0; n < 64; ++n) {
    many.push_back(Attempt("set-1", kCrowd + n, Mode::kExclusive));
  }
  rows.Measure("64 writers of one of them in one turn", [&] { scripts.AskAll(many); });
}

// An exclusive key that one owner has through as many sessions as he may.
AcquireOp Nested(const std::string& key, size_t n) {
  AcquireOp op = Attempt(key, 0, Mode::kExclusive);
  op.hold.session = absl::StrCat("session-", n);
  op.hold.hold_id = absl::StrCat("hold-", n);
  op.op_id = absl::StrCat("op-", n);
  return op;
}

void MeasureNesting(Scripts& scripts, Rows& rows) {
  std::vector<AcquireOp> all;
  std::vector<AcquireOp> firsts;
  for (size_t k = 0; k < limits::kRenewalsPerCall; ++k) {
    for (size_t n = 0; n < limits::kMaxHoldsPerOwner; ++n) {
      all.push_back(Nested(absl::StrCat("nested-", k), n));
    }
    firsts.push_back(Nested(absl::StrCat("nested-", k), 0));
  }
  scripts.AskAll(all);
  const AcquireOp last = Nested("nested-0", limits::kMaxHoldsPerOwner - 1);
  const auto give = [&] { scripts.Ask(ReleaseOp{last.hold, ReleaseKind::kOne, ""}); };
  const auto take = [&] { scripts.Ask(last); };
  rows.Measure("release of one of an owner's 32 holds", give, take);
  give();
  rows.Measure("its join", take, give);
  take();
  rows.Measure("a stranger's refusal there",
               [&] { scripts.Ask(Attempt("nested-0", 1, Mode::kExclusive)); });
  std::vector<AcquireOp> strangers;
  for (size_t n = 1; n <= 64; ++n) strangers.push_back(Attempt("nested-0", n, Mode::kExclusive));
  rows.Measure("64 strangers' refusals there in one turn", [&] { scripts.AskAll(strangers); });
  rows.Measure("one call that renews such keys", [&] { scripts.Renew(firsts); });
  all.clear();
  for (size_t k = 0; k < limits::kRenewalsPerCall; ++k) {
    all.push_back(Attempt(absl::StrCat("plain-", k), 0, Mode::kExclusive));
    all.back().note.clear();
  }
  scripts.AskAll(all);
  rows.Measure("one call that renews keys with one hold", [&] { scripts.Renew(all); });
}

// The daemon cannot know that these keys are busy, so it batches them as if they were free.
void MeasureGeneralPath(Scripts& scripts, Rows& rows) {
  std::vector<AcquireOp> strangers;
  int round = 0;
  const auto take = [&] {
    std::vector<AcquireOp> holders;
    strangers.clear();
    for (++round; holders.size() < 64;) {
      const std::string key = absl::StrCat("busy-", round, "-", holders.size());
      holders.push_back(Attempt(key, 0, Mode::kExclusive));
      strangers.push_back(Attempt(key, 1, Mode::kExclusive));
      strangers.back().attempt()->queue = QueueAction::kEnqueue;
    }
    scripts.AskAll(holders);
  };
  rows.Measure(
      "64 waiters for other daemons' keys in one turn", [&] { scripts.AskAll(strangers); }, take);
}

void MeasureForce(Scripts& scripts, Rows& rows) {
  scripts.Fill("forced", kCrowd, Mode::kShared);
  const KeyName name{"default", "forced"};
  rows.Measure("a force of nobody among 1,000", [&] { scripts.Ask(ForceOp{name, "nobody"}); });
  rows.Measure("a force of one of them", [&] {
    scripts.Ask(ForceOp{name, Attempt("forced", 7, Mode::kShared).hold.hold_id});
  });
  rows.Measure("a step of a force of all", [&] { scripts.Ask(ForceOp{name, ""}); });
}

}  // namespace

int main() {
  Scripts scripts;
  if (!scripts.Start()) {
    std::fputs("bench: redis-server or the store on it does not come up\n", stderr);
    return 1;
  }
  Rows rows(&scripts);
  MeasureGeneralPath(scripts, rows);  // before anybody watches
  MeasureReaders(scripts, rows);
  MeasurePermits(scripts, rows);
  MeasureExpiry(scripts, rows);
  MeasureSets(scripts, rows);
  MeasureNesting(scripts, rows);
  MeasureForce(scripts, rows);
  std::fputs(rows.Table().c_str(), stdout);
  return 0;
}
