// SPDX-License-Identifier: Apache-2.0
//
// Runs one of speed_bench's loads and nothing else, over Unix sockets, for a profiler to look at.
// Prints as JSON when that was (seconds of the boot clock), who took part, and how much was done.
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <cstdio>
#include <functional>
#include <map>
#include <nlohmann/json.hpp>

#include "tests/bench/crowd.h"
#include "tests/bench/held_keys.h"
#include "tests/bench/renewals.h"
#include "tests/bench/servers.h"
#include "tests/bench/session_ring.h"
#include "tests/bench/unary_pairs.h"
#include "tests/bench/use.h"

namespace holdfast::bench {
namespace {

constexpr absl::Duration kHeldLease = absl::Seconds(30);

using Count = absl::StatusOr<double>;

struct Run {
  std::string load;
  std::string server = "redis";
  int size = 64;
  int seconds = 5;

  absl::Duration span() const { return absl::Seconds(seconds); }
};

absl::Status Measure(const DaemonProcess& server, const std::function<Count()>& load) {
  const MachineClock clock;
  const auto now = [&clock] { return absl::ToDoubleSeconds(clock.Now() - BootTime()); };
  const double begin = now();
  const Count count = load();
  if (!count.ok()) return count.status();
  const nlohmann::json said = {{"begin", begin},
                               {"end", now()},
                               {"count", *count},
                               {"client", getpid()},
                               {"server", server.pid()}};
  std::puts(said.dump().c_str());
  return absl::OkStatus();
}

Count CountOf(const Run& run, const std::string& address) {
  if (run.load == "use") {
    const auto use = UseOfDaemon(address, run.span());
    return use.ok() ? Count(use->grants) : use.status();
  }
  if (run.load == "handoff") {
    const auto crowd =
        Crowd({address}, static_cast<size_t>(run.size), v1::ORDERING_BARGING, run.span());
    return crowd.ok() ? Count(static_cast<double>(crowd->gap_micros.size())) : crowd.status();
  }
  const auto pairs =
      (run.load == "unary" ? UnaryPairs : StreamPairs)(address, run.size, run.span());
  return pairs.ok() ? Count(pairs->count) : pairs.status();
}

// Counts renewals. In a third of the lease each key has one, from the second third on.
absl::Status MeasureHeld(const Run& run, const Servers& servers) {
  HeldKeys keys;  // outlives the daemon: a million releases would take long
  const auto both = servers.FreshOnRedis("held", {"--max-holds=10000000"});
  if (!both.ok()) return both.status();
  const auto third = [&]() -> Count {
    const auto late =
        RenewalLateness({both->redis->socket_path(), 0}, keys, kHeldLease, kHeldLease / 3);
    return late.ok() ? Count(keys.admitted()) : late.status();
  };
  absl::Status status = keys.Take(both->daemon->unix_address(), run.size, kHeldLease);
  if (status.ok()) status = third().status();
  return status.ok() ? Measure(*both->daemon, third) : status;
}

absl::Status CarryOut(const Run& run) {
  const auto started = Servers::Start(DaemonProgram());
  if (!started.ok()) return started.status();
  const Servers& servers = **started;
  if (run.load == "held") return MeasureHeld(run, servers);
  const std::map<std::string, const DaemonProcess*> by_name = {{"redis", &servers.on_redis()},
                                                               {"embedded", &servers.embedded()},
                                                               {"echo", &servers.echo()},
                                                               {"relay", &servers.relay()}};
  const DaemonProcess& server = *by_name.at(run.server);
  if (run.load != "sessions") {
    return Measure(server, [&] { return CountOf(run, server.unix_address()); });
  }
  SessionRing ring;
  const absl::Status status = ring.Open(server.unix_address(), run.size);
  return status.ok() ? Measure(server, [&] { return ring.Run(run.span()); }) : status;
}

}  // namespace
}  // namespace holdfast::bench

int main(int argc, char** argv) {
  holdfast::bench::Run run;
  CLI::App app("Runs one load for a profiler. Starts the servers that it needs.");
  app.add_option("load", run.load)
      ->required()
      ->check(CLI::IsMember({"stream", "unary", "handoff", "use", "sessions", "held"}));
  app.add_option("size", run.size, "pairs in flight, clients, sessions or held keys")
      ->check(CLI::Range(1, 2'500'000));
  app.add_option("server", run.server, "a daemon with that store, or one that keeps no locks")
      ->check(CLI::IsMember({"redis", "embedded", "echo", "relay"}));
  app.add_option("--seconds", run.seconds, "for how long; held keys take 10")
      ->check(CLI::Range(1, 60));
  CLI11_PARSE(app, argc, argv);
  const absl::Status status = CarryOut(run);
  if (!status.ok()) std::fprintf(stderr, "%s\n", status.ToString().c_str());
  return status.ok() ? 0 : 1;
}
