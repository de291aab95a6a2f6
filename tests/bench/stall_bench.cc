// SPDX-License-Identifier: Apache-2.0
//
// How long one client can keep the daemon from another: see README.md. Ends with 0
// whatever the figures are, and with 1 if it could not measure them.
#include <CLI/CLI.hpp>
#include <cstdio>
#include <functional>
#include <string>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "tests/bench/bystander.h"
#include "tests/bench/report.h"
#include "tests/bench/servers.h"
#include "tests/bench/stall_loads.h"

namespace {

using namespace holdfast::bench;

constexpr int kRounds = 3;
constexpr double kMostMs = 50;

struct Load {
  const char* name;
  std::function<absl::Status(const std::string& address)> run;
};

absl::Status Measure(const Servers& servers, const std::string& only, Report* report) {
  const Load loads[] = {
      {"60,000 wait for one key and end",
       [](auto& at) { return WaitManyTimesForOneKey(at, false); }},
      {"the same, FIFO", [](auto& at) { return WaitManyTimesForOneKey(at, true); }},
      {"3,000 wait for who waits 10,000 times", WaitForWhoWaits},
      {"256 sets of 16 keys in flight", TakeSets},
      {"40 sessions take 5,000 keys each", TakeManyKeysEach},
  };
  for (const Load& load : loads) {
    if (!absl::StrContains(load.name, only)) continue;
    for (const bool embedded : {false, true}) {
      const DaemonProcess& daemon = embedded ? servers.embedded() : servers.on_redis();
      const std::string& address = daemon.unix_address();
      Figure figure{"", load.name, "ms", ""};
      if (embedded) figure.name += ", embedded";
      figure.wanted = Figure::Wanted::kValueAtMost;
      figure.bound = kMostMs;
      for (int round = 0; round < kRounds; ++round) {
        const absl::StatusOr<double> stall =
            LongestStallMs(address, [&] { return load.run(address); });
        if (!stall.ok()) {
          return absl::Status(stall.status().code(),
                              absl::StrCat(figure.name, ": ", stall.status().message()));
        }
        figure.values.push_back(*stall);
      }
      report->Add(std::move(figure));
    }
  }
  return absl::OkStatus();
}

}  // namespace

int main(int argc, char** argv) {
  std::string only;
  CLI::App app(
      "How long one client can keep the daemon from another. Starts the servers that it needs.");
  app.add_option("--only", only, "only loads whose name has this in it");
  CLI11_PARSE(app, argc, argv);
  const auto servers = Servers::Start(DaemonProgram());
  Report report;
  const absl::Status status = servers.ok() ? Measure(**servers, only, &report) : servers.status();
  if (!status.ok()) {
    std::fprintf(stderr, "bench: %s\n", std::string(status.message()).c_str());
    return 1;
  }
  std::fputs("The longest time that somebody else waited for a pong meanwhile\n", stdout);
  std::fputs(report.Table().c_str(), stdout);
  return 0;
}
