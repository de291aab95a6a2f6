// SPDX-License-Identifier: Apache-2.0
#include "server/fleet/fleet_view.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/codec/convert.h"
#include "server/fleet/job_history.h"
#include "server/fleet/job_slots.h"
#include "src/engine/api/hold_id.h"

namespace holdfast::server {
namespace {

using engine::HistoryEvent;
using engine::InspectAnswer;
using engine::KeyWaiters;
using engine::WaiterInLine;
using WaitersByDaemon = std::map<std::string, KeyWaiters>;

// An entry drops whole lines, so a full one is up to a line short of its limit.
constexpr size_t kLongHistoryLineBytes = 3072;

engine::ClientPtr WithDaemonGone(engine::ClientInfo client) {
  client.daemon_gone = true;
  return std::make_shared<engine::ClientInfo>(std::move(client));
}

// The published waiters of other running daemons, without those that have got the key since.
WaitersByDaemon OtherWaiters(const KeyReport& report, const FleetView& view) {
  const auto published = view.waiters.find(report.name);
  if (published == view.waiters.end()) return {};
  std::vector<std::string> holders;
  holders.reserve(report.holders.size());
  for (const HolderState& holder : report.holders) {
    holders.push_back(OwnerFingerprint(holder.owner));
  }
  WaitersByDaemon others;
  for (auto [daemon, waiters] : published->second) {
    if (daemon == view.own_id || view.IsGone(daemon)) continue;
    std::erase_if(waiters.first, [&, &counts = waiters](const WaiterInLine& waiter) {
      if (std::ranges::count(holders, waiter.fingerprint.view()) == 0) return false;
      if (counts.count > 0) --counts.count;
      if (!waiter.fifo && counts.barging > 0) --counts.barging;
      return true;
    });
    others.emplace(daemon, std::move(waiters));
  }
  return others;
}

// Appends the waiters that have this number in the store's wait queue. Returns whether there is
// one.
bool AppendWaiters(const KeyWaiters& waiters, uint64_t number, std::vector<WaiterInLine>& to) {
  const size_t before = to.size();
  std::ranges::copy_if(waiters.first, std::back_inserter(to),
                       [number](const WaiterInLine& waiter) { return waiter.number == number; });
  return to.size() > before;
}

void MergeWaiters(InspectAnswer& answer, const FleetView& view) {
  const WaitersByDaemon others = OtherWaiters(answer.report, view);
  std::vector<WaiterInLine> merged;
  // Barging waiters have no place while their own daemon has the key, and a Redlock has no queue.
  const std::vector<Place>& line = answer.report.line;
  for (const auto& [daemon, waiters] : others) {
    if (line.empty()) {
      merged.insert(merged.end(), waiters.first.begin(), waiters.first.end());
      answer.queue_length += waiters.count;
    } else if (std::ranges::count(line, Place{daemon, 0}) == 0) {
      AppendWaiters(waiters, 0, merged);
      answer.queue_length += waiters.barging;
    }
  }
  for (WaiterInLine& place : answer.waiters) {
    const auto other = others.find(place.daemon);
    if (other == others.end() || !AppendWaiters(other->second, place.number, merged)) {
      merged.push_back(std::move(place));
    } else if (!place.fifo) {
      answer.queue_length += std::max(other->second.barging, 1U) - 1;
    }
  }
  merged.resize(std::min(merged.size(), limits::kMaxWaitersInReport));
  answer.waiters = std::move(merged);
}

// The store keeps only one limit, but daemons publish those of their waiters and of some holds.
void NoteOtherLimits(InspectAnswer& answer, const FleetView& view) {
  if (answer.report.limit == 0) return;
  for (const WaiterInLine& waiter : answer.waiters) answer.NoteLimit(waiter.limit);
  for (const auto& [id, daemon] : view.daemons) {
    for (const HistoryEvent& grant : daemon.holds) {
      if (grant.name == answer.report.name &&
          std::ranges::count(answer.report.holders, grant.hold_id, &HolderState::hold_id) > 0) {
        answer.NoteLimit(grant.limit);
      }
    }
  }
}

// A daemon that dies records no loss, but its last heartbeat names some of its holds.
void AddHoldsOfDeadDaemons(const InspectAnswer& answer, const FleetView& view,
                           std::vector<HistoryEvent>& events) {
  // The session was resumed if another daemon serves the hold, or has seen its end.
  const auto has_moved = [&](const HistoryEvent& grant) {
    for (size_t i = 0; i < answer.clients.size(); ++i) {
      const engine::ClientPtr& client = answer.clients[i];
      if (answer.report.holders[i].hold_id != grant.hold_id || client == nullptr) continue;
      if (client->daemon_id != grant.client->daemon_id) return true;
    }
    return std::ranges::any_of(events, [&](const HistoryEvent& event) {
      // The store has the start of a job from the dead daemon itself.
      const bool is_own_start = event.kind == HistoryEvent::Kind::kGranted &&
                                event.client != nullptr &&
                                event.client->daemon_id == grant.client->daemon_id;
      return event.hold_id == grant.hold_id && !is_own_start;
    });
  };
  for (const auto& [id, daemon] : view.daemons) {
    if (daemon.info.state() != v1::DAEMON_STATE_DEAD || id == view.own_id) continue;
    if (view.RemainingHolds(daemon.info) == 0) continue;
    for (const HistoryEvent& grant : daemon.holds) {
      if (grant.name != answer.report.name || has_moved(grant)) continue;
      if (std::ranges::count(events, grant.hold_id, &HistoryEvent::hold_id) == 0)
        events.push_back(grant);
      HistoryEvent& end = events.emplace_back(grant);
      end.kind = HistoryEvent::Kind::kAbandoned;
      end.client = WithDaemonGone(*grant.client);
      end.at = std::max(grant.at, view.now.boot - DurationOf(daemon.info.since_heartbeat()));
      end.note = "the daemon died after this last heartbeat";
    }
  }
}

engine::KeyHistory MergeHistory(const InspectAnswer& answer, const FleetView& view) {
  const KeyName& name = answer.report.name;
  engine::KeyHistory history = *answer.history;
  history.now = history.now + kViewTimeShift;
  for (HistoryEvent& event : history.events) {
    event.at = event.at + kViewTimeShift;
    event.granted = event.granted + kViewTimeShift;
  }
  if (const auto stored = view.history.find(HistoryNameOf(name)); stored != view.history.end()) {
    std::ranges::copy_if(stored->second, std::back_inserter(history.events),
                         [&](const HistoryEvent& event) {
                           return event.name == name && event.client->daemon_id != view.own_id;
                         });
  }
  AddJobEvents(name, view, history.events);
  AddHoldsOfDeadDaemons(answer, view, history.events);
  std::ranges::stable_sort(history.events, {}, &HistoryEvent::at);
  history.now = std::max(history.now, view.now.boot);
  view.NoteGaps(HistoryNameOf(name), history);
  return history;
}

}  // namespace

void FleetView::Add(Directory::Table table, const Directory::Entry& entry) {
  switch (table) {
    case Directory::Table::kClients:
      if (engine::ClientPtr client = DecodeClient(entry)) clients[entry.name] = std::move(client);
      return;
    case Directory::Table::kDaemons:
      if (auto daemon = DecodeDaemon(entry, now)) daemons[entry.name] = *std::move(daemon);
      return;
    case Directory::Table::kWaiters:
      for (KeyWaiters& key : DecodeWaiters(entry, now)) {
        auto& by_daemon = waiters[key.name];
        by_daemon[entry.name] = std::move(key);
      }
      return;
    case Directory::Table::kServerLists:
      return;
    case Directory::Table::kHistory:
      if (entry.name == kMovesEntry) {
        moves = DecodeMoves(entry, now);
        return;
      }
      history[entry.name] =
          DecodeEvents(entry, now, IsJobEntry(entry.name) ? kKeepJobs : kKeepHistory);
      if (entry.value.size() + kLongHistoryLineBytes > Directory::kMaxLogBytes) {
        full_history.insert(entry.name);
      }
      return;
  }
}

bool FleetView::IsGone(const std::string& daemon_id) const {
  const auto daemon = daemons.find(daemon_id);
  return daemon_id != own_id && daemon != daemons.end() && daemon->second.is_gone();
}

uint32_t FleetView::RemainingHolds(const v1::DaemonInfo& daemon) const {
  uint64_t holds = daemon.holds();
  if (daemon.state() != v1::DAEMON_STATE_DEAD) return daemon.holds();
  for (const Move& move : moves) {
    if (!move.from.empty() && move.from != daemon.daemon_id()) continue;
    if (move.age < DurationOf(daemon.since_heartbeat())) holds -= std::min(holds, move.locks);
  }
  return static_cast<uint32_t>(holds);
}

void FleetView::NoteGaps(const std::string& entry, engine::KeyHistory& to) const {
  if (!complete) return to.NoteGap(to.now, "the history in the store could not be read");
  if (full_history.contains(entry) && !history.at(entry).empty()) {
    to.NoteGap(history.at(entry).front().at,
               "the history in the store keeps only the latest events");
  }
  for (const auto& [id, daemon] : daemons) {
    if (daemon.info.state() != v1::DAEMON_STATE_DEAD || id == own_id) continue;
    // Only a key's history shows the holds that a heartbeat names.
    const size_t shown = entry == kLatestHistory ? 0 : daemon.holds.size();
    if (daemon.info.holds() <= shown || RemainingHolds(daemon.info) == 0) continue;
    to.NoteGap(now.boot - DurationOf(daemon.info.since_heartbeat()),
               absl::StrCat("daemon ", id, " on ", daemon.info.host(),
                            " died with locks that the history does not list"));
  }
}

SharedText ClientIdOf(const HolderState& holder) {
  if (holder.foreign) return {};
  return holder.session.empty() ? SharedText(engine::ClientOfHoldId(holder.hold_id))
                                : holder.session;
}

std::vector<engine::ClientPtr> ClientsOf(const std::vector<HolderState>& holders,
                                         const FleetView& view) {
  std::vector<engine::ClientPtr> clients;
  for (const HolderState& holder : holders) {
    const auto known = view.clients.find(ClientIdOf(holder));
    engine::ClientPtr& client =
        clients.emplace_back(known == view.clients.end() ? nullptr : known->second);
    if (client != nullptr && view.IsGone(client->daemon_id)) client = WithDaemonGone(*client);
  }
  return clients;
}

void CompleteInspection(InspectAnswer& answer, const FleetView& view) {
  answer.clients = ClientsOf(answer.report.holders, view);
  MergeWaiters(answer, view);
  NoteOtherLimits(answer, view);
  if (answer.history == nullptr) return;
  answer.history = std::make_shared<engine::KeyHistory>(MergeHistory(answer, view));
}

void CompleteListing(engine::ListAnswer& page, const FleetView& view) {
  for (const auto& [name, waiters] : view.waiters) {
    if (page.range.has_value() && page.range->Covers(name)) page.awaited.push_back(name.key);
  }
  for (InspectAnswer& key : page.keys) {
    key.clients = ClientsOf(key.report.holders, view);
    for (const auto& [daemon, waiters] : OtherWaiters(key.report, view)) {
      key.queue_length += waiters.count;
      key.waiters.insert(key.waiters.end(), waiters.first.begin(), waiters.first.end());
    }
    key.waiters.resize(std::min(key.waiters.size(), limits::kMaxHoldersInAnswer));
  }
}

}  // namespace holdfast::server
