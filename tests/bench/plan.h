// SPDX-License-Identifier: Apache-2.0
//
// What a run measures: each group of figures adds its steps, and every round carries all of them
// out, a figure and its floor side by side. README.md says what each figure means.
#pragma once

#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/match.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "tests/bench/report.h"
#include "tests/bench/servers.h"

namespace holdfast::bench {

struct Sizes {
  absl::Duration span = absl::Seconds(1);  // of a round's throughput; latency has half of it
  int idle_sessions = 2000;
  int held_grants = 1'000'000;
  absl::Duration held_lease = absl::Seconds(30);
  int many_sessions = 10'000;
};

class Plan {
 public:
  using Step = std::function<absl::Status()>;

  // Figures whose id does not begin with `only` are left out. All outlive the plan.
  Plan(const Servers& servers, const Sizes& sizes, std::string only, Report* report)
      : servers_(servers), sizes_(sizes), only_(std::move(only)), report_(report) {}

  const Servers& servers() const { return servers_; }
  const Sizes& sizes() const { return sizes_; }
  absl::Duration span() const { return sizes_.span; }

  // Whether a group whose first figure has this id is wanted.
  bool Wants(absl::string_view id) const { return absl::StartsWith(id, only_); }
  // The figure stays where it is.
  Figure& Add(Figure figure) { return report_->Add(std::move(figure)); }
  void EachRound(Step step) { rounds_.push_back(std::move(step)); }
  // For what takes long, and would weigh on all others. It is told how many rounds there are.
  void Afterwards(std::function<absl::Status(int rounds)> step) {
    afterwards_.push_back(std::move(step));
  }

  absl::Status Run(int rounds);

 private:
  const Servers& servers_;
  const Sizes sizes_;
  const std::string only_;
  Report* const report_;
  std::vector<Step> rounds_;
  std::vector<std::function<absl::Status(int)>> afterwards_;
};

// The groups, in the order in which they are printed.
void AddPairs(Plan& plan);     // over a stream, on Redis and on the embedded store
void AddUnary(Plan& plan);     // as unary calls
void AddAlone(Plan& plan);     // one pair, nothing else going on
void AddHandoffs(Plan& plan);  // 16 clients want one key
void AddUse(Plan& plan);       // 8 clients want a key for 10 ms at a time
void AddDaemon(Plan& plan);    // start-up, idle sessions
void AddSessions(Plan& plan);  // the same pairs from 10 sessions and from 10,000
void AddHeld(Plan& plan);      // what many held keys cost, and pairs beside them

}  // namespace holdfast::bench
