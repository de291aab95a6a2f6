// SPDX-License-Identifier: Apache-2.0
#include "server/fleet/fleet_report.h"

#include <algorithm>
#include <map>
#include <tuple>
#include <utility>

#include "server/fleet/fleet_view.h"

namespace holdfast::server {
namespace {

constexpr size_t kMaxListedDaemons = 5000;

v1::ListDaemonsResponse ListOfDaemons(const FleetView& view, v1::DaemonInfo self) {
  self.mutable_since_heartbeat();
  std::vector<const v1::DaemonInfo*> daemons = {&self};
  for (const auto& [id, daemon] : view.daemons) {
    if (id != view.own_id) daemons.push_back(&daemon.info);
  }
  std::ranges::sort(daemons, {}, [](const v1::DaemonInfo* daemon) {
    // The dead matter more than the stopped, which a rollout leaves in numbers.
    return std::tuple(daemon->state() == v1::DAEMON_STATE_STOPPED, daemon->state(), daemon->host(),
                      daemon->daemon_id());
  });
  v1::ListDaemonsResponse list;
  list.set_daemon_id(view.own_id);
  list.set_truncated(daemons.size() > kMaxListedDaemons);
  daemons.resize(std::min(daemons.size(), kMaxListedDaemons));
  for (const v1::DaemonInfo* daemon : daemons) {
    v1::DaemonInfo& listed = *list.add_daemons() = *daemon;
    listed.set_holds(view.RemainingHolds(*daemon));
  }
  return list;
}

std::vector<FleetReport::ContendedKey> ContendedKeys(
    const FleetView& view, const std::vector<engine::KeyWaiters>& own_waiters) {
  std::map<KeyName, FleetReport::ContendedKey> by_name;
  const auto add = [&by_name](const engine::KeyWaiters& waiters) {
    FleetReport::ContendedKey& key = by_name[waiters.name];
    key.name = waiters.name;
    key.waiters += waiters.count;
    for (const engine::WaiterInLine& waiter : waiters.first) {
      key.longest_wait = std::max(key.longest_wait, waiter.waiting_for);
    }
  };
  std::ranges::for_each(own_waiters, add);
  for (const auto& [name, by_daemon] : view.waiters) {
    for (const auto& [daemon, waiters] : by_daemon) {
      if (daemon != view.own_id && !view.IsGone(daemon)) add(waiters);
    }
  }
  std::vector<FleetReport::ContendedKey> keys;
  keys.reserve(by_name.size());
  for (auto& [name, key] : by_name) keys.push_back(std::move(key));
  std::ranges::stable_sort(keys, std::greater(), &FleetReport::ContendedKey::longest_wait);
  return keys;
}

}  // namespace

FleetReport ReportOf(const FleetView& view, v1::DaemonInfo self,
                     const std::vector<engine::KeyWaiters>& own_waiters) {
  FleetReport report{ListOfDaemons(view, std::move(self)), ContendedKeys(view, own_waiters),
                     engine::KeyHistory{view.now.boot, {}}};
  if (const auto latest = view.history.find(kLatestHistory); latest != view.history.end()) {
    std::ranges::copy_if(
        latest->second, std::back_inserter(report.incidents.events),
        [&](const engine::HistoryEvent& event) { return event.client->daemon_id != view.own_id; });
  }
  view.NoteGaps(kLatestHistory, report.incidents);
  return report;
}

}  // namespace holdfast::server
