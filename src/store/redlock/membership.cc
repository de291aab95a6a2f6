// SPDX-License-Identifier: Apache-2.0
#include "src/store/redlock/membership.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "src/base/durations.h"

namespace holdfast::redlock {
namespace {

constexpr absl::Duration kShortestTerm = absl::Seconds(2);
constexpr int kExchangesPerTerm = 10;
constexpr size_t kIdsPerServer = 4;
// The slowest server may be the only one with a conflicting list. So it gets this long in each
// phase after a quorum, and the round trips that a new connection takes.
constexpr absl::Duration kPhaseTimeout = absl::Seconds(1);
constexpr int kRoundTripsToConnect = 8;

std::string ConflictText(const ServerList& theirs, size_t shared) {
  const std::string names = absl::StrJoin(
      theirs.servers, ",", [](std::string* out, const auto& server) { out->append(server.name); });
  return absl::StrCat("another daemon uses the server list ", names, ", which shares only ", shared,
                      " with this daemon's, so both could grant one key; add or remove one server "
                      "at a time. A list counts for ",
                      DurationText(theirs.keep), " after its last daemon has stopped");
}

}  // namespace

Membership::Membership(const Members& members, const RedlockOptions& options)
    : members_(members), options_(options), term_(std::max(options.max_lease, kShortestTerm)) {}

void Membership::Start() {
  if (std::ranges::all_of(members_, [](const auto& one) { return one->directory() != nullptr; })) {
    servers_.resize(members_.size());
  } else {
    phase_ = Phase::kJoined;
  }
}

void Membership::OnServerChanged(size_t member) {
  if (servers_.empty()) return;
  Server& server = servers_[member];
  server.outcome.reset();
  due_ = server.next_exchange = server.responds_until = BootTime();
  NoteProcess(member);
}

void Membership::NoteProcess(size_t member) {
  if (members_[member]->server_id().empty()) return;
  const int database = member < options_.databases.size() ? options_.databases[member] : 0;
  std::string id = absl::StrCat(members_[member]->server_id(), "/", database);
  Server& server = servers_[member];
  if (!server.ids.empty() && server.ids.back() == id) return;
  if (server.ids.size() == kIdsPerServer) server.ids.erase(server.ids.begin());
  server.ids.push_back(std::move(id));
  server.restart_known_at.reset();
}

bool Membership::Advance(bool may_join) {
  const BootTime now = options_.clock->Now();
  const bool was_joined = joined();
  std::erase_if(published_, [&](const auto& entry) {
    const Published& one = entry.second;
    return one.written + (one.list.has_value() ? one.list->keep : 2 * term_) <= now;
  });
  std::string obstacle = FindConflict(now);
  if (!obstacle.empty() || !may_join) {
    if (phase_ == Phase::kClaiming) Enter(Phase::kReading);
  } else if (const auto outcome = PhaseOutcome(now); outcome.has_value() && !joined()) {
    if (outcome->ok()) {
      Enter(phase_ == Phase::kReading ? Phase::kClaiming : Phase::kJoined);
    } else {
      obstacle = absl::StrCat("too few servers accept the server list: ", outcome->message());
    }
  }
  if (joined() && PublishedUntil() <= now) Enter(Phase::kReading);

  due_ = joined()                ? PublishedUntil()
         : phase_deadline_ > now ? phase_deadline_
                                 : BootTime::Infinite();
  for (size_t i = 0; i < servers_.size(); ++i) {
    if (!members_[i]->up() || servers_[i].in_flight > 0) continue;
    if (servers_[i].next_exchange <= now) Exchange(i, now);
    due_ = std::min(due_, servers_[i].next_exchange);
  }
  const bool changed = was_joined != joined() || obstacle != obstacle_;
  obstacle_ = std::move(obstacle);
  return changed;
}

void Membership::Enter(Phase phase) {
  phase_ = phase;
  if (joined()) return;
  ++phases_entered_;
  phase_deadline_ = BootTime::Infinite();
  for (Server& server : servers_) {
    server.outcome.reset();
    server.next_exchange = BootTime();
  }
  // Daemons with the same view share an entry, so the table does not grow with the fleet. The name
  // then stays, so that this daemon's list replaces its earlier one.
  entry_name_ =
      absl::StrCat(std::hash<std::string>()(EncodeServerList(OwnList(BootTime::Infinite()))));
}

void Membership::Exchange(size_t member, BootTime now) {
  const bool writes = phase_ != Phase::kReading;
  Server& server = servers_[member];
  server.in_flight = writes ? 2 : 1;
  server.status = absl::OkStatus();
  // The jitter separates two daemons that have kept each other from joining.
  const auto percent = static_cast<int64_t>(75 + options_.random() % 25);
  server.next_exchange = now + term_ / kExchangesPerTerm * percent / 100;

  const auto done = [this, &server, member, now, writes,
                     phase = phases_entered_](const absl::Status& status) {
    server.status.Update(status);
    if (--server.in_flight > 0) return;
    due_ = BootTime();
    if (phase == phases_entered_) server.outcome = server.status;
    server.round_trip = options_.clock->Now() - now;
    if (!server.status.ok()) return;
    server.responds_until = now + term_ / 4;
    if (writes) server.published_until = now + term_;
    if (server.restart_known_at.has_value()) return;
    const bool may_have_restarted = server.ids.size() > 1 || options_.no_grace ||
                                    members_[member]->grace() > absl::ZeroDuration();
    server.restart_known_at = may_have_restarted ? now + term_ * 3 / 4 : now;
  };
  Directory& directory = *members_[member]->directory();
  const auto write = [&] {
    const ServerList own = OwnList(now);
    directory.Write({Directory::Change::Kind::kPut, Directory::Table::kServerLists, entry_name_,
                     EncodeServerList(own), own.keep},
                    done);
  };
  if (phase_ == Phase::kClaiming) write();
  directory.List(Directory::Table::kServerLists, [this, done](const auto& entries) {
    if (entries.ok()) NoteLists(*entries);
    done(entries.status());
  });
  // After the read, which thus shows what another daemon has put in a shared entry.
  if (joined()) write();
}

void Membership::NoteLists(const std::vector<Directory::Entry>& entries) {
  const BootTime now = options_.clock->Now();
  for (const Directory::Entry& entry : entries) {
    const BootTime written = now - entry.age.value_or(absl::ZeroDuration());
    Published& known =
        published_.try_emplace(entry.value, Published{DecodeServerList(entry.value), written})
            .first->second;
    known.written = std::max(known.written, written);
  }
}

ServerList Membership::OwnList(BootTime now) const {
  ServerList list{term_ + options_.max_lease, {}};
  for (size_t i = 0; i < servers_.size(); ++i) {
    list.servers.push_back(
        {members_[i]->Describe(), servers_[i].ids, now < servers_[i].responds_until});
  }
  return list;
}

std::string Membership::FindConflict(BootTime now) const {
  for (const auto& [text, theirs] : published_) {
    if (!theirs.list.has_value()) return "another daemon has published an unreadable server list";
    // Two processes under one name are two servers only if both run at the same time.
    ServerList ours = OwnList(now);
    for (size_t i = 0; i < servers_.size(); ++i) {
      const bool settled = servers_[i].restart_known_at.value_or(BootTime::Infinite()) <= now;
      if (!settled || now - theirs.written > term_ / 4) ours.servers[i].responds = false;
    }
    const size_t shared = CountShared(ours, *theirs.list);
    if (QuorumsCanBeDisjoint(ours.servers.size(), theirs.list->servers.size(), shared)) {
      return ConflictText(*theirs.list, shared);
    }
  }
  return "";
}

std::optional<absl::Status> Membership::PhaseOutcome(BootTime now) {
  size_t completed = 0;
  bool awaits_more = false;
  absl::Duration round_trip;
  absl::Status failure;
  for (size_t i = 0; i < servers_.size(); ++i) {
    if (members_[i]->is_known_down()) continue;
    const std::optional<absl::Status>& outcome = servers_[i].outcome;
    awaits_more = awaits_more || !outcome.has_value();
    if (!outcome.has_value()) continue;
    completed += outcome->ok() ? 1 : 0;
    round_trip = std::max(round_trip, servers_[i].round_trip);
    failure.Update(*outcome);
  }
  if (completed < QuorumOf(servers_.size())) {
    phase_deadline_ = BootTime::Infinite();
    return awaits_more || failure.ok() ? std::nullopt : std::optional(failure);
  }
  if (phase_deadline_.is_infinite()) {
    phase_deadline_ = now + kPhaseTimeout + kRoundTripsToConnect * round_trip;
  }
  return awaits_more && now < phase_deadline_ ? std::nullopt : std::optional(absl::OkStatus());
}

BootTime Membership::PublishedUntil() const {
  std::vector<BootTime> times;
  times.reserve(servers_.size());
  for (const Server& server : servers_) times.push_back(server.published_until);
  std::sort(times.begin(), times.end(), std::greater<>());
  return times[QuorumOf(times.size()) - 1];
}

}  // namespace holdfast::redlock
