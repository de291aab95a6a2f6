// SPDX-License-Identifier: Apache-2.0
//
// How many machine instructions the server spends on each kind of script call. Unlike time that
// hardly changes with what else the machine does, so it shows a script that grew. Needs valgrind
// and a redis-server whose functions it can name.
#include <stdlib.h>
#include <sys/stat.h>

#include <cstdio>
#include <fstream>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "src/base/limits.h"
#include "tests/bench/script_client.h"
#include "tests/support/redis_server.h"

namespace {

using namespace holdfast;
using namespace holdfast::testing;

constexpr int kCalls = 200;
constexpr int kTogether = 64;
constexpr int kCrowd = 999;

// Counts are written down before each LASTSAVE, a command that nobody else sends.
constexpr absl::string_view kCounted =
    "#!/bin/sh\n"
    "exec valgrind --quiet --tool=callgrind --toggle-collect=evalShaCommand "
    "--dump-before=lastsaveCommand "
    "--callgrind-out-file=\"$COUNTS\" ";

std::string FindProgram(const std::string& name) {
  FILE* const found = popen(absl::StrCat("command -v ", name).c_str(), "r");
  char path[4096] = "";
  if (found == nullptr || fgets(path, sizeof path, found) == nullptr) path[0] = '\0';
  if (found != nullptr) pclose(found);
  return std::string(absl::StripSuffix(path, "\n"));
}

AcquireOp Attempt(const std::string& key, int n) {
  AcquireOp op;
  op.hold = {{"default", key},
             absl::StrCat("owner-of-sixteen-bytes-", n),
             absl::StrCat("hold-", n),
             "session",
             1};
  op.lease = absl::Minutes(9);  // no key ends while valgrind takes its time
  op.op_id = absl::StrCat("op-", n);
  return op;
}

ReleaseOp Return(const AcquireOp& op) {
  return {op.hold, ReleaseKind::kOne, absl::StrCat("end-of-", op.op_id)};
}

class Server {
 public:
  bool Start() {
    char folder[] = "/tmp/holdfast-count-XXXXXX";
    const std::string redis = FindProgram("redis-server");
    if (redis.empty() || FindProgram("valgrind").empty() || mkdtemp(folder) == nullptr)
      return false;
    folder_ = folder;
    const std::string wrapper = folder_ + "/redis-server";
    std::ofstream(wrapper) << kCounted << redis << " \"$@\"\n";
    chmod(wrapper.c_str(), 0755);
    setenv("COUNTS", (folder_ + "/counts").c_str(), 1);
    setenv("PATH", absl::StrCat(folder_, ":", getenv("PATH")).c_str(), 1);
    server_ = RedisServer::Start();
    if (server_ == nullptr) return false;
    return client_.Start(*server_, absl::Minutes(10));
  }

  ~Server() {
    server_.reset();
    if (!folder_.empty() && system(absl::StrCat("rm -r ", folder_).c_str()) != 0)
      std::perror("bench");
  }

  Result Ask(decltype(StoreRequest::op) op) { return client_.Ask(std::move(op)); }
  template <typename Op>
  void AskAll(const std::vector<Op>& ops) {
    client_.AskAll(ops);
  }

  // A grant's token decides whether it prunes the ledger. Tokens that are ahead of the clock rise
  // by one, so every run prunes equally often.
  void MoveTokensAhead() {
    const int64_t one_day = limits::kTokensPerMilli * absl::ToInt64Milliseconds(absl::Hours(24));
    server_->Run({"HINCRBY", "holdfast:#state", "token", absl::StrCat(one_day)});
  }

  // Since it was last asked.
  int64_t Instructions() {
    server_->Run({"LASTSAVE"});
    std::ifstream counts(absl::StrCat(folder_, "/counts.", ++dumps_));
    int64_t total = 0;
    for (std::string line; std::getline(counts, line);) {
      absl::string_view rest = line;
      if (absl::ConsumePrefix(&rest, "summary:") || absl::ConsumePrefix(&rest, "totals:")) {
        if (!absl::SimpleAtoi(rest, &total)) total = 0;
      }
    }
    return total;
  }

 private:
  std::string folder_;
  std::unique_ptr<RedisServer> server_;
  bench::ScriptClient client_;
  int dumps_ = 0;
};

class Rows {
 public:
  explicit Rows(Server* server) : server_(server) {}

  // `before` is not counted. `size`: how many requests `act` makes.
  void Count(
      const std::string& name, const std::function<void(int)>& act,
      const std::function<void(int)>& before = [](int) {}, int size = 1) {
    for (int n = 0; n < kCalls; ++n) before(n);
    server_->Instructions();
    for (int n = 0; n < kCalls; ++n) act(n);
    std::printf("%-48s %8lld\n", name.c_str(),
                static_cast<long long>(server_->Instructions() / (kCalls * size)));
    std::fflush(stdout);
  }

 private:
  Server* const server_;
};

void CountPairs(Server& server, Rows& rows) {
  const auto take = [&](int n) { server.Ask(Attempt(absl::StrCat("k", n), n)); };
  const auto give = [&](int n) { server.Ask(Return(Attempt(absl::StrCat("k", n), n))); };
  take(0);
  give(0);
  server.MoveTokensAhead();
  rows.Count("acquire of a free key", take);
  rows.Count("its release", give);
  const auto name = [](int n, int i) { return absl::StrCat("k", n, "-", i); };
  const auto take_all = [&](int n) {
    std::vector<AcquireOp> ops;
    for (int i = 0; i < kTogether; ++i) ops.push_back(Attempt(name(n, i), n));
    server.AskAll(ops);
  };
  const auto give_all = [&](int n) {
    std::vector<ReleaseOp> ops;
    for (int i = 0; i < kTogether; ++i) ops.push_back(Return(Attempt(name(n, i), n)));
    server.AskAll(ops);
  };
  rows.Count(
      "one of 64 acquires in a turn", take_all, [](int) {}, kTogether);
  rows.Count(
      "one of 64 releases in a turn", give_all, [](int) {}, kTogether);
}

void CountReentries(Server& server, Rows& rows) {
  AcquireOp op = Attempt("entered", 0);
  server.Ask(op);
  rows.Count("a re-entry and its release, nobody waiting", [&](int n) {
    op.op_id = absl::StrCat("again-", n);
    server.Ask(op);
    server.Ask(Return(op));
  });
}

void CountRenewals(Server& server, Rows& rows) {
  std::vector<AcquireOp> holds;
  std::vector<RenewOp> renewals;
  for (int i = 0; i < 16; ++i) holds.push_back(Attempt(absl::StrCat("renewed", i), i));
  for (AcquireOp& op : holds)
    op.hold.session.clear();  // the store itself keeps what it knows of it
  for (const AcquireOp& op : holds) renewals.push_back({op.hold, op.lease});
  server.AskAll(holds);
  // Each moves the deadline on, as it does where it is sent in time.
  const auto renew = [&](size_t count) {
    for (RenewOp& op : renewals) op.lease += absl::Milliseconds(10);
    server.AskAll(
        std::vector<RenewOp>(renewals.begin(), renewals.begin() + static_cast<int>(count)));
  };
  // The first ones write the record down, as long as the daemon is finding out the server's time.
  const auto renew_one = [&](int) { renew(1); };
  rows.Count("renewal of a hold", renew_one, renew_one);
  renew(16);
  rows.Count(
      "one of 16 renewals in a call", [&](int) { renew(16); }, [](int) {}, 16);
}

void CountRefusals(Server& server, Rows& rows) {
  const AcquireOp holder = Attempt("taken", 0);
  server.Ask(holder);
  rows.Count("refusal of a key that another has", [&](int) { server.Ask(Attempt("taken", 1)); });
  const std::vector<AcquireOp> strangers(kTogether, Attempt("taken", 1));
  rows.Count(
      "one of 64 refusals in a turn", [&](int) { server.AskAll(strangers); }, [](int) {},
      kTogether);
  AcquireOp waits = Attempt("taken", 1);
  waits.attempt()->queue = QueueAction::kWait;
  rows.Count("refusal of one who waits", [&](int) { server.Ask(waits); });
  waits.attempt()->queue = QueueAction::kEnqueue;
  rows.Count("refusal of one who begins to wait", [&](int) { server.Ask(waits); });
  waits.attempt()->place.number = 1;
  rows.Count("refusal of one who waits in line", [&](int) { server.Ask(waits); });
  int times = 0;
  const auto again = [&](int) {
    AcquireOp op = holder;
    op.op_id = absl::StrCat("again-", ++times);
    server.Ask(op);
  };
  rows.Count("a re-entry", again);
  rows.Count("release of a re-entry", [&](int n) {
    server.Ask(ReleaseOp{holder.hold, ReleaseKind::kOne, absl::StrCat("r", n)});
  });
}

void CountLines(Server& server, Rows& rows) {
  const auto in_line = [](int n) {
    AcquireOp op = Attempt(absl::StrCat("line", n), 1);
    op.attempt()->queue = QueueAction::kEnqueue;
    op.attempt()->place.number = static_cast<uint64_t>(n) + 1;
    return op;
  };
  const auto after = [&](int n) {
    AcquireOp op = in_line(n);
    op.attempt()->queue = QueueAction::kDequeue;
    return op;
  };
  rows.Count(
      "release to one who waits in line",
      [&](int n) { server.Ask(Return(Attempt(absl::StrCat("line", n), 0))); },
      [&](int n) {
        server.Ask(Attempt(absl::StrCat("line", n), 0));
        server.Ask(in_line(n));
      });
  // Not counted, because some of the reservations have ended by now.
  for (int n = 0; n < kCalls; ++n) server.Ask(after(n));
  const auto next_of_all = [&](int n) {
    AcquireOp op = Attempt(absl::StrCat("passed", n), 2);
    op.attempt()->queue = QueueAction::kWait;
    op.attempt()->others_wait = true;
    return op;
  };
  rows.Count(
      "release and the next one's acquire in a call",
      [&](int n) {
        AcquireOp next = next_of_all(n);
        next.hold.owner = absl::StrCat("owner-of-sixteen-bytes-", 3);
        const std::vector<decltype(StoreRequest::op)> both = {Return(next_of_all(n)), next};
        server.AskAll(both);
      },
      [&](int n) { server.Ask(next_of_all(n)); });
  rows.Count("release and his acquire in a call", [&](int n) {
    AcquireOp next = after(n);
    next.hold.owner = absl::StrCat("owner-of-sixteen-bytes-", 2);
    const std::vector<decltype(StoreRequest::op)> both = {Return(after(n)), next};
    server.AskAll(both);
  });
}

// A handoff between daemons: the release reserves the key, and the waiter claims it.
void CountHandoffs(Server& server, Rows& rows, bool fifo) {
  const auto waiter = [fifo](int n) {
    AcquireOp op = Attempt(fifo ? "queued" : "handed", n);
    op.attempt()->queue = QueueAction::kEnqueue;
    op.attempt()->place = {"daemon", fifo ? static_cast<uint64_t>(n) + 1 : 0};
    return op;
  };
  server.Ask(waiter(0));
  rows.Count(absl::StrCat("a wait, a release and a claim", fifo ? ", FIFO" : ""), [&](int n) {
    AcquireOp next = waiter(n + 1);
    server.Ask(next);
    server.Ask(Return(waiter(n)));
    next.attempt()->queue = QueueAction::kDequeue;
    server.Ask(next);
  });
}

void CountCrowds(Server& server, Rows& rows, Mode mode, const std::string& name) {
  const auto attempt = [&](int n) {
    AcquireOp op = Attempt(name, n);
    op.mode = mode;
    op.limit = mode == Mode::kPermit ? 10 : 0;
    return op;
  };
  const auto take = [&](int n) { server.Ask(attempt(2 + n % 4)); };
  const auto give = [&](int n) {
    server.Ask(ReleaseOp{attempt(2 + n % 4).hold, ReleaseKind::kAll, ""});
  };
  rows.Count(absl::StrCat("acquire and release of a lone ", name), [&](int n) {
    take(n);
    give(n);
  });
  for (int n = 0; n < 2; ++n) server.Ask(attempt(n));
  rows.Count(absl::StrCat("acquire and release of a ", name), [&](int n) {
    take(n);
    give(n);
  });
  rows.Count(absl::StrCat("renewal of a ", name), [&](int) {
    server.Ask(RenewOp{attempt(0).hold, absl::Seconds(29), mode});
  });
}

// With an index (src/store/redis/protocol/key_layout.h).
void CountLargeCrowds(Server& server, Rows& rows, Mode mode, const std::string& name) {
  const auto attempt = [&](int n) {
    AcquireOp op = Attempt(name, n);
    op.mode = mode;
    op.limit = mode == Mode::kPermit ? kCrowd + 1 : 0;
    op.lease = absl::Minutes(10);
    op.note = std::string(limits::kMaxNoteBytes, 'n');
    return op;
  };
  std::vector<AcquireOp> crowd;
  for (int n = 0; n < kCrowd; ++n) crowd.push_back(attempt(n));
  server.AskAll(crowd);
  const AcquireOp last = attempt(kCrowd);
  const auto give = [&](int) { server.Ask(ReleaseOp{last.hold, ReleaseKind::kAll, ""}); };
  const std::string among = absl::StrCat(" among ", kCrowd, " ", name);
  rows.Count(absl::StrCat("acquire and release", among), [&](int n) {
    server.Ask(last);
    give(n);
  });
  server.Ask(last);
  int times = 0;
  rows.Count(absl::StrCat("re-entry", among), [&](int) {
    AcquireOp again = last;
    again.op_id = absl::StrCat("again-", ++times);
    server.Ask(again);
  });
  give(0);
  rows.Count(absl::StrCat("refusal", among), [&](int) {
    AcquireOp stranger = Attempt(name, kCrowd + 1);
    server.Ask(stranger);
  });
}

}  // namespace

int main() {
  Server server;
  if (!server.Start()) {
    std::fputs("bench: needs redis-server and valgrind\n", stderr);
    return 1;
  }
  Rows rows(&server);
  CountPairs(server, rows);
  CountReentries(server, rows);
  CountRenewals(server, rows);
  CountRefusals(server, rows);
  CountLines(server, rows);
  for (const bool fifo : {false, true}) CountHandoffs(server, rows, fifo);
  CountCrowds(server, rows, Mode::kShared, "reader");
  CountCrowds(server, rows, Mode::kPermit, "permit");
  CountLargeCrowds(server, rows, Mode::kShared, "readers");
  CountLargeCrowds(server, rows, Mode::kPermit, "permits");
  return 0;
}
