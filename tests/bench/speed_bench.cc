// SPDX-License-Identifier: Apache-2.0
//
// Measures holdfastd beside what it is made of, in one run: see README.md. Ends with 0
// whatever the figures are, and with 1 if it could not measure them.
#include <CLI/CLI.hpp>
#include <cstdio>
#include <fstream>

#include "tests/bench/plan.h"
#include "tests/bench/servers.h"

namespace {

using namespace holdfast::bench;

struct Arguments {
  int rounds = 5;
  int round_ms = 1000;
  int held_lease_ms = 30'000;
  Sizes sizes;
  std::string only;
  std::string json;
  std::string compare;
};

absl::StatusOr<std::string> Contents(const std::string& path) {
  std::ifstream file(path);
  const std::string text((std::istreambuf_iterator<char>(file)), {});
  if (!file) return absl::NotFoundError("cannot read " + path);
  return text;
}

constexpr int kShortestValidRoundMs = 500;

absl::Status Run(Arguments arguments) {
  Report report;
  if (!arguments.compare.empty()) {
    const absl::StatusOr<std::string> old = Contents(arguments.compare);
    if (!old.ok()) return old.status();
    if (absl::Status status = report.CompareWith(*old); !status.ok()) return status;
  }
  const absl::StatusOr<std::unique_ptr<Servers>> servers = Servers::Start(DaemonProgram());
  if (!servers.ok()) return servers.status();
  arguments.sizes.span = absl::Milliseconds(arguments.round_ms);
  arguments.sizes.held_lease = absl::Milliseconds(arguments.held_lease_ms);
  Plan plan(**servers, arguments.sizes, arguments.only, &report);
  for (const auto add :
       {AddPairs, AddUnary, AddAlone, AddHandoffs, AddUse, AddDaemon, AddSessions, AddHeld}) {
    add(plan);
  }
  if (report.empty()) return absl::NotFoundError("no group begins with " + arguments.only);
  if (absl::Status status = plan.Run(arguments.rounds); !status.ok()) return status;
  std::fputs(report.Table().c_str(), stdout);
  if (!arguments.json.empty()) {
    std::ofstream file(arguments.json);
    file << report.Json(arguments.rounds);
    file.close();
    if (!file) return absl::UnavailableError("cannot write " + arguments.json);
  }
  // Rounds as short as the smoke test's are below the resolution of CPU times.
  return arguments.round_ms < kShortestValidRoundMs ? absl::OkStatus() : report.Validate();
}

}  // namespace

int main(int argc, char** argv) {
  Arguments arguments;
  CLI::App app("Measures holdfastd beside what it is made of. Starts the servers that it needs.");
  app.add_option("--rounds", arguments.rounds, "how often each figure is measured")
      ->check(CLI::Range(1, 1000))
      ->capture_default_str();
  app.add_option("--round-ms", arguments.round_ms, "how long a round's throughput is measured")
      ->check(CLI::Range(10, 60'000))
      ->capture_default_str();
  app.add_option("--idle-sessions", arguments.sizes.idle_sessions,
                 "how many sessions are opened to see what one needs")
      ->check(CLI::Range(1, 100'000))
      ->capture_default_str();
  app.add_option("--many-sessions", arguments.sizes.many_sessions,
                 "how many sessions take turns; 0: leaves that out")
      ->check(CLI::Range(0, 100'000))
      ->capture_default_str();
  app.add_option("--held-grants", arguments.sizes.held_grants,
                 "how many keys are held to see what that costs; 0: leaves that out")
      ->check(CLI::Range(0, 2'500'000))
      ->capture_default_str();
  app.add_option("--held-lease-ms", arguments.held_lease_ms, "their lease")
      ->check(CLI::Range(500, 60'000))
      ->capture_default_str();
  app.add_option("--only", arguments.only,
                 "only groups whose first figure's id (as in --json) begins so");
  app.add_option("--json", arguments.json, "a file that gets all figures, each round's too");
  app.add_option("--compare", arguments.compare,
                 "what --json wrote in an older run: it is shown beside this one");
  CLI11_PARSE(app, argc, argv);

  const absl::Status status = Run(arguments);
  if (!status.ok()) {
    std::fprintf(stderr, "bench: %s\n", std::string(status.message()).c_str());
    return 1;
  }
  return 0;
}
