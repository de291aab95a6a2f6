// SPDX-License-Identifier: Apache-2.0
#include "src/engine/waiting/wait_cycle.h"

#include "absl/container/flat_hash_set.h"

namespace holdfast::engine {
namespace {

// A waiter on the path from the start, with its edges.
struct PathStep {
  LocalId waiter = 0;
  std::vector<WaitEdge> edges;
  size_t next = 0;  // the next edge to follow; the one before it leads to the next step
};

WaitCycle CycleOf(const std::vector<PathStep>& path) {
  WaitCycle cycle;
  for (const PathStep& step : path) {
    cycle.waiters.push_back(step.waiter);
    if (!step.edges[step.next - 1].certain) cycle.doubtful.push_back(step.waiter);
  }
  return cycle;
}

}  // namespace

std::optional<WaitCycle> FindCycle(LocalId start,
                                   absl::FunctionRef<std::vector<WaitEdge>(LocalId)> edges_of,
                                   size_t max_length, size_t* budget) {
  if (*budget == 0) return std::nullopt;
  --*budget;
  absl::flat_hash_set<LocalId> seen = {start};
  std::vector<PathStep> path;
  path.push_back(PathStep{start, edges_of(start)});
  while (!path.empty()) {
    PathStep& step = path.back();
    if (step.next == step.edges.size()) {
      path.pop_back();
      continue;
    }
    const LocalId to = step.edges[step.next++].to;
    if (to == start) return CycleOf(path);
    if (*budget == 0) return std::nullopt;
    --*budget;
    if (path.size() < max_length && seen.insert(to).second)
      path.push_back(PathStep{to, edges_of(to)});
  }
  return std::nullopt;
}

}  // namespace holdfast::engine
