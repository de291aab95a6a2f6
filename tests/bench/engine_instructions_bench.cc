// SPDX-License-Identifier: Apache-2.0
//
// How many machine instructions the engine spends on each kind of command, with a store that costs
// next to nothing, and then with the embedded one. Unlike time that hardly changes with what else
// the machine does. Needs valgrind.
//
//   engine_instructions_bench [FOLDER]   # keeps the profiles there, for callgrind_annotate
#include <stdlib.h>
#include <unistd.h>
#include <uv.h>

#include <cstdio>
#include <fstream>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "server/access/policy.h"
#include "src/engine/engine.h"
#include "src/store/memory/memory_store.h"
#include "tests/support/fake_clocks.h"

namespace {

using namespace holdfast;
using namespace holdfast::engine;

constexpr uint64_t kChannel = 1;
constexpr int kPairs = 512;   // in each row
constexpr int kHolds = 1000;  // that are renewed

constexpr char kIdentity[] = "bench";

// As long as the daemon's, and cheaper.
class CountedIds final : public IdSource {
 public:
  SharedText NewId() override { return Next(); }
  SharedText NewShortId() override { return Next().substr(11); }

 private:
  // Counts in letters.
  absl::string_view Next() {
    for (size_t i = id_.size(); ++id_[--i] > 'z';) id_[i] = 'a';
    return id_;
  }

  std::string id_ = std::string(26, 'a');
};

// Answers as a store does whose keys have one holder each.
class StoreAtOnce final : public Store {
 public:
  absl::Status Start(StoreListener* listener) override {
    listener_ = listener;
    return absl::OkStatus();
  }
  void Submit(StoreRequest request) override { requests_.push_back(std::move(request)); }
  void Flush() override {
    for (const StoreRequest& request : requests_) {
      if (HasAnswer(request)) listener_->OnStoreReply(Answer(request));
    }
    requests_.clear();
  }
  std::string Describe() const override { return "at once"; }
  void Stop() override {}

 private:
  StoreReply Answer(const StoreRequest& request) {
    StoreReply reply;
    reply.id = request.id;
    if (const auto* take = std::get_if<AcquireOp>(&request.op)) {
      if (held_.insert(take->hold.name.key).second) {
        reply.result =
            Granted{take->hold.hold_id, ++last_token_, 1, 1, take->lease, take->max_hold};
      } else {
        reply.result = Busy{{}, take->lease};
      }
    } else if (const auto* give = std::get_if<ReleaseOp>(&request.op)) {
      held_.erase(give->hold.name.key);
      reply.result = Released{0, 0, /*freed=*/true, absl::ZeroDuration()};
    } else if (const auto* renew = std::get_if<RenewOp>(&request.op)) {
      reply.result = Renewed{renew->lease};
    } else {
      reply.result = Subscribed{};
    }
    return reply;
  }

  StoreListener* listener_ = nullptr;
  std::vector<StoreRequest> requests_;
  absl::flat_hash_set<std::string> held_;
  int64_t last_token_ = 0;
};

class Daemon;

// What is counted, by name.
extern "C" {
__attribute__((noinline)) void CountedTurn(Daemon* daemon, std::vector<Command>* commands);
__attribute__((noinline)) void EndOfRow() { asm volatile(""); }
}

// An engine and its store, as the daemon's loop drives them.
class Daemon final : public StoreListener {
 public:
  explicit Daemon(std::unique_ptr<Store> store, testing::FakeClock* clock,
                  const EngineOptions& options = {})
      : clock_(*clock), store_(std::move(store)), engine_(options, &ids_) {
    if (!store_->Start(this).ok()) std::abort();
    engine_.OnStoreEvent(StoreEvent{StoreEvent::Kind::kUp, {}, {}, ""}, clock_.now);
    OpenSession open;
    open.head = Head();
    Do({std::move(open)});
  }
  ~Daemon() override { store_->Stop(); }

  void Turn(std::vector<Command>* commands) {
    for (Command& command : *commands) engine_.Handle(std::move(command), clock_.now);
    if (engine_.NextDeadline() <= clock_.now) engine_.Advance(clock_.now);
    events_.clear();
    for (bool flushed = false;; flushed = true) {
      engine_.TakeOutput(&out_);
      std::move(out_.events.begin(), out_.events.end(), std::back_inserter(events_));
      if (out_.requests.empty() && flushed) break;
      for (StoreRequest& request : out_.requests) store_->Submit(std::move(request));
      store_->Flush();
    }
  }

  const std::vector<Event>& Do(std::vector<Command> commands) {
    clock_.now = clock_.now + absl::Microseconds(10);
    CountedTurn(this, &commands);
    return events_;
  }

  // Sleeps until then, and does all that is due.
  void Pass(absl::Duration time) {
    const BootTime end = clock_.now + time;
    std::vector<Command> none;
    while (engine_.NextDeadline() <= end) {
      clock_.now = std::max(clock_.now, engine_.NextDeadline());
      CountedTurn(this, &none);
    }
    clock_.now = end;
  }

  CommandHead Head() { return {{kChannel, ++last_request_}, principal_, clock_.now, 1}; }

  void OnStoreReply(StoreReply reply) override {
    engine_.OnStoreReply(std::move(reply), clock_.now);
  }
  void OnStoreEvent(StoreEvent event) override { engine_.OnStoreEvent(event, clock_.now); }

 private:
  testing::FakeClock& clock_;
  const SharedText principal_ = kIdentity;
  CountedIds ids_;
  std::unique_ptr<Store> store_;
  Engine engine_;
  Output out_;
  std::vector<Event> events_;
  uint64_t last_request_ = 0;
};

void CountedTurn(Daemon* daemon, std::vector<Command>* commands) { daemon->Turn(commands); }

Command Take(Daemon& daemon, int key, absl::Duration wait = absl::ZeroDuration()) {
  Acquire take;
  take.head = daemon.Head();
  static const SharedText kNamespace = "default";  // as all commands of a daemon's have it
  take.name = {kNamespace, absl::StrCat("bench:pair:", key)};
  take.wait = wait;
  return take;
}

std::vector<Command> ReleasesOf(Daemon& daemon, const std::vector<Event>& events) {
  std::vector<Command> releases;
  for (const Event& event : events) {
    const auto* reply = std::get_if<Reply>(&event.body);
    const auto* grant = reply == nullptr ? nullptr : std::get_if<Grant>(&reply->result);
    if (grant == nullptr) continue;
    releases.push_back(Release{daemon.Head(), grant->name, grant->owner, grant->hold_id, ""});
  }
  return releases;
}

// Callgrind writes a file for each EndOfRow.
class Rows {
 public:
  explicit Rows(std::string counts) : counts_(std::move(counts)) {}

  void End(const std::string& name, int size) {
    EndOfRow();
    std::ifstream dump(absl::StrCat(counts_, ".", ++dumps_));
    int64_t total = 0;
    for (std::string line; std::getline(dump, line);) {
      absl::string_view rest = line;
      const bool is_sum =
          absl::ConsumePrefix(&rest, "summary:") || absl::ConsumePrefix(&rest, "totals:");
      if (is_sum && !absl::SimpleAtoi(rest, &total)) total = 0;
    }
    if (size == 0) return;
    std::printf("%-48s %8lld\n", name.c_str(), static_cast<long long>(total / size));
    std::fflush(stdout);
  }
  // Leaves out what was done since the last row.
  void Begin() { End("", 0); }

 private:
  const std::string counts_;
  int dumps_ = 0;
};

void CountPairs(Daemon& daemon, Rows& rows, const std::string& store) {
  for (const int together : {1, 16, 64}) {
    for (const bool warm : {false, true}) {
      if (warm) rows.Begin();
      for (int done = 0; done < kPairs; done += together) {
        std::vector<Command> takes;
        for (int i = 0; i < together; ++i) takes.push_back(Take(daemon, done % 512 + i));
        std::vector<Command> releases = ReleasesOf(daemon, daemon.Do(std::move(takes)));
        if (std::ssize(releases) != together) std::abort();  // a refusal would look cheap
        daemon.Do(std::move(releases));
      }
    }
    rows.End(absl::StrCat("acquire and release, ", together, " in a turn", store), kPairs);
  }
}

void CountHandoffs(Daemon& daemon, Rows& rows) {
  const std::vector<Event> first = daemon.Do({Take(daemon, 0)});
  std::vector<Command> release = ReleasesOf(daemon, first);
  for (int i = 0; i < 16; ++i) daemon.Do({Take(daemon, 0, absl::Hours(1))});
  rows.Begin();
  for (int i = 0; i < kPairs; ++i) {
    release = ReleasesOf(daemon, daemon.Do(std::move(release)));
    daemon.Do({Take(daemon, 0, absl::Hours(1))});
  }
  rows.End("release to one of 16 who wait, and his return", kPairs);
  while (!release.empty()) release = ReleasesOf(daemon, daemon.Do(std::move(release)));
}

void CountRenewals(Daemon& daemon, Rows& rows) {
  std::vector<Command> takes;
  for (int i = 0; i < kHolds; ++i) takes.push_back(Take(daemon, i));
  const std::vector<Event> granted = daemon.Do(std::move(takes));
  rows.Begin();
  for (int i = 0; i < 5; ++i) {
    daemon.Do({Ping{daemon.Head()}});
    daemon.Pass(absl::Seconds(8));
  }
  rows.End("renewal of one of 1000 holds", 4 * kHolds);
  daemon.Do(ReleasesOf(daemon, granted));
}

// 1,000 rules that all apply to the caller and its namespace, and every quota in force.
EngineOptions WithLargePolicy() {
  constexpr size_t kAmple = 1'000'000;
  server::PolicySpec spec;
  spec.identities.push_back(
      {.name = kIdentity, .quotas = {kAmple, kAmple, kAmple, kAmple, kAmple}});
  for (int i = 0; i < 1000; ++i) {
    const std::string app = i / 100 == 0 ? "bench" : absl::StrCat(i / 100, "app");
    const std::string kind = i / 10 % 10 == 0 ? "pair" : absl::StrCat(i / 10 % 10, "kind");
    const std::string prefix = absl::StrCat(app, ":", kind, ":", i % 10);
    spec.rules.push_back({{kIdentity}, {"default"}, {prefix}, {Action::kAcquire}});
  }
  EngineOptions options;
  options.policy = std::make_shared<server::Policy>(spec);
  return options;
}

int RunCounted(const std::string& counts) {
  Rows rows(counts);
  testing::FakeClock clock;
  const testing::FakeWallClock wall_clock;
  {
    Daemon daemon(std::make_unique<StoreAtOnce>(), &clock);
    CountPairs(daemon, rows, "");
    CountHandoffs(daemon, rows);
    CountRenewals(daemon, rows);
  }
  uv_loop_t loop;
  uv_loop_init(&loop);
  const auto count_embedded = [&](const std::string& name, const std::string& folder,
                                  const EngineOptions& engine) {
    MemoryStoreOptions options;
    options.folder = folder;
    options.max_lease = absl::Minutes(1);
    options.no_grace = true;
    options.clock = &clock;
    options.wall_clock = &wall_clock;
    Daemon daemon(MakeMemoryStore(std::move(options), &loop), &clock, engine);
    CountPairs(daemon, rows, name);
  };
  count_embedded(", embedded", "", {});
  count_embedded(", 1000 rules", "", WithLargePolicy());
  count_embedded(", written down", counts + ".state", {});
  uv_run(&loop, UV_RUN_DEFAULT);
  return uv_loop_close(&loop);
}

}  // namespace

// Runs itself anew under valgrind.
int main(int argc, char** argv) {
  if (const char* const counts = getenv("HOLDFAST_COUNTS")) return RunCounted(counts);
  char made[] = "/tmp/holdfast-count-XXXXXX";
  const std::string folder = argc > 1 ? argv[1] : mkdtemp(made);
  setenv("HOLDFAST_COUNTS", (folder + "/counts").c_str(), 1);
  const std::string command = absl::StrCat(
      "valgrind --quiet --tool=callgrind --toggle-collect=CountedTurn --dump-before=EndOfRow "
      "--callgrind-out-file=",
      folder, "/counts ", argv[0]);
  const int result = system(command.c_str());
  if (argc == 1 && system(absl::StrCat("rm -r ", folder).c_str()) != 0) std::perror("bench");
  if (result != 0) std::fputs("bench: needs valgrind\n", stderr);
  return result == 0 ? 0 : 1;
}
