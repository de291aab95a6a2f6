// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/sentinel/confirmation.h"

#include <algorithm>
#include <functional>
#include <map>
#include <utility>

#include "absl/strings/str_cat.h"

namespace holdfast::redis {
namespace {

// Sentinels exchange hellos every 2 s, and adopt a higher epoch that they find in one.
constexpr absl::Duration kGossipDelay = absl::Seconds(3);
// A partition that heals first delivers the hellos that it has held up, which only look new.
constexpr absl::Duration kSteadyHellos = absl::Seconds(7);
constexpr size_t kMaxOffsets = 64;

// When each sentinel last named `primary`, newest first. One that the daemon cannot reach counts by
// the hellos that another has from it.
std::vector<BootTime> VotesFor(const SentinelReport::Primary& primary,
                               Confirmation::Reports reports) {
  std::map<absl::string_view, BootTime> by_id;
  const auto vote = [&](const std::string& id, BootTime at) {
    const auto contradicts = [&](const SentinelReport* other) {
      return other->id == id && other->asked > at && !other->primary.IsSame(primary);
    };
    if (std::ranges::none_of(reports, contradicts)) by_id[id] = std::max(by_id[id], at);
  };
  for (const SentinelReport* report : reports) {
    if (!report->primary.IsSame(primary)) continue;
    vote(report->id, report->asked);
    // A restarted sentinel dates all hellos at its start, which is before `named_since`.
    for (const SentinelReport::Peer& peer : report->peers) {
      if (peer.heard < peer.returned + kSteadyHellos) continue;
      if (peer.heard > report->named_since + kGossipDelay) vote(peer.id, peer.heard - kGossipDelay);
    }
  }
  std::vector<BootTime> votes;
  votes.reserve(by_id.size());
  for (const auto& [id, at] : by_id) votes.push_back(at);
  std::ranges::sort(votes, std::greater<>());
  return votes;
}

// How many of the URL's addresses lead to the same sentinel as another.
size_t CountAliases(Confirmation::Reports reports) {
  std::set<absl::string_view> ids;
  size_t aliases = 0;
  for (const SentinelReport* report : reports) {
    if (report->in_url && !ids.insert(report->id).second) ++aliases;
  }
  return aliases;
}

}  // namespace

void SentinelReport::Peer::Follow(const std::vector<Peer>& before) {
  const auto was = std::ranges::find(before, id, &Peer::id);
  if (was != before.end()) returned = heard - was->heard > kGossipDelay ? heard : was->returned;
}

Confirmation::Tally Confirmation::Count(Reports reports,
                                        const SentinelReport::Primary& primary) const {
  const std::vector<BootTime> votes = VotesFor(primary, reports);
  if (votes.empty()) return {.at = BootTime(), .needed = needed_};
  // Sentinels never forget a peer, so the smallest count is the one with the fewest dead ones.
  size_t smallest = SIZE_MAX;
  for (const SentinelReport* report : reports) {
    if (report->primary.IsSame(primary)) smallest = std::min(smallest, report->group_size);
  }
  const auto is_recent = [&](BootTime at) { return votes[0] - at < kGossipDelay; };
  const size_t reported =
      std::max(smallest, static_cast<size_t>(std::ranges::count_if(votes, is_recent)));
  const size_t size = std::max({reported, group_size_, listed_ - CountAliases(reports)});
  // Half of them are enough to deny a successor its majority.
  const bool continues = confirmed_ != BootTime() && primary.IsSame(*primary_);
  const size_t needed = continues ? (size + 1) / 2 : size / 2 + 1;
  return {votes.size() >= needed ? votes[needed - 1] : BootTime(), needed, reported};
}

// A newer majority overrides a higher epoch, because recreated sentinels begin at 0 again.
const SentinelReport::Primary* Confirmation::Successor(Reports reports, bool try_another) const {
  const BootTime own = primary_.has_value() ? Count(reports, *primary_).at : BootTime();
  const SentinelReport::Primary* highest = nullptr;
  for (const SentinelReport* report : reports) {
    const SentinelReport::Primary& named = report->primary;
    if (primary_.has_value() && named.IsSame(*primary_)) continue;
    if (Count(reports, named).at > std::max({own, by_sentinels_, predecessor_confirmed_})) {
      return &named;
    }
    if (highest == nullptr || named.epoch > highest->epoch) highest = &named;
  }
  if (highest == nullptr || own != BootTime()) return nullptr;
  return try_another || !primary_.has_value() || highest->epoch > primary_->epoch ? highest
                                                                                  : nullptr;
}

bool Confirmation::OnReports(Reports reports, bool try_another) {
  bool replaced = false;
  if (const SentinelReport::Primary* next = Successor(reports, try_another)) {
    replaced = primary_.has_value() && (next->address != primary_->address ||
                                        next->epoch > primary_->epoch.value_or(INT64_MAX));
    primary_ = *next;
  }
  if (replaced) {
    predecessor_confirmed_ = std::max(predecessor_confirmed_, confirmed_);
    confirmed_ = by_sentinels_ = BootTime();
    replicas_.reset();
    offsets_.clear();
    slowest_replica_.clear();
  }
  if (!primary_.has_value()) return false;
  for (const SentinelReport* report : reports) {
    if (report->primary.IsSame(*primary_)) primary_->run_id = report->primary.run_id;
  }
  const Tally tally = Count(reports, *primary_);
  const bool has_majority = tally.at > std::max(by_sentinels_, predecessor_confirmed_);
  needed_ = tally.needed;
  if (has_majority) {
    by_sentinels_ = tally.at;
    confirmed_ = std::max(confirmed_, tally.at);
    group_size_ = tally.group_size;
  }
  NoteReplicas(reports, has_majority);
  return replaced;
}

void Confirmation::NoteReplicas(Reports reports, bool has_majority) {
  bool replace = has_majority;
  for (const SentinelReport* report : reports) {
    if (!report->primary.IsSame(*primary_) || !report->replicas.has_value()) continue;
    // One that was reset in a cut zone knows only the sentinels and replicas of that zone.
    if (!has_majority && 2 * report->group_size <= listed_ - CountAliases(reports)) continue;
    if (std::exchange(replace, false)) {
      replicas_.reset();
      replica_count_ = 0;
    }
    if (!replicas_.has_value()) replicas_.emplace();
    replicas_->insert(report->replicas->begin(), report->replicas->end());
    replica_count_ = std::max(replica_count_, report->replica_count);
  }
}

void Confirmation::OnReplicas(const ServerInfo& server, BootTime sent) {
  if (server.role != kPrimaryRole || !replicas_.has_value()) return;
  // A lone sentinel beside an empty server knows of no replica either.
  if (replica_count_ == 0 && by_sentinels_ == BootTime()) return;
  if (std::exchange(repl_id_, server.repl_id) != server.repl_id) offsets_.clear();
  if (!offsets_.empty() &&
      (offsets_.back().offset == server.offset || offsets_.size() == kMaxOffsets)) {
    offsets_.pop_back();
  }
  offsets_.push_back({server.offset, sent});

  // The count includes replicas that the sentinels do not list (replica-announced no).
  int64_t least = server.replicas.size() < replica_count_ ? 0 : INT64_MAX;
  std::map<std::string, int64_t> acknowledged;
  for (const std::string& address : *replicas_) acknowledged[address] = 0;
  for (const ServerInfo::Replica& replica : server.replicas) {
    // One that is still loading has no offset yet, and no sentinel may have seen it.
    if (replica.offset > 0) acknowledged[replica.address] = replica.offset;
  }
  for (const auto& [address, offset] : acknowledged) {
    if (offset <= least) slowest_replica_ = address;
    least = std::min(least, offset);
  }
  has_all_replicas_ = least > 0 && !acknowledged.empty();
  // Only a greater offset shows that the replica has got something since.
  for (; !offsets_.empty() && offsets_.front().offset < least; offsets_.pop_front()) {
    confirmed_ = std::max(confirmed_, offsets_.front().at);
  }
}

std::string Confirmation::Shortfall() const {
  return absl::StrCat("fewer than ", needed_, " sentinels name it, and ",
                      slowest_replica_.empty()
                          ? "it has no known replica"
                          : absl::StrCat("the replica ", slowest_replica_, " does not follow it"));
}

}  // namespace holdfast::redis
