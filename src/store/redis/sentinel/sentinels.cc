// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/sentinel/sentinels.h"

#include <algorithm>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "src/base/durations.h"
#include "src/base/status.h"

namespace holdfast::redis {
namespace {

// An expired key is free that much later, at most.
constexpr absl::Duration kMaxPollInterval = absl::Milliseconds(800);
constexpr absl::Duration kHurriedInterval = absl::Milliseconds(100);
constexpr absl::Duration kHurryFor = absl::Seconds(1);
// How long a primary is tried before it is given up.
constexpr absl::Duration kPatience = absl::Seconds(3);
constexpr absl::Duration kWarnAfter = absl::Seconds(10);
constexpr size_t kMaxUnlistedSentinels = 16;

Connection::Options ForAnySentinel(Connection::Options options) {
  options.is_sentinel = true;
  options.find = [url = options.url](size_t turn, const Connection::Found& found) {
    found(url.SentinelAt(url.sentinels[(1 + turn) % url.sentinels.size()]));
  };
  return options;
}

}  // namespace

Sentinels::Sentinels(Connection::Options options, absl::Duration max_lease, uv_loop_t* loop,
                     const Clock& clock, OnConfirmed on_confirmed)
    : options_(std::move(options)),
      url_(options_.url),
      max_lease_(max_lease),
      interval_(std::clamp(max_lease / 10, kHurriedInterval, kMaxPollInterval)),
      loop_(loop),
      clock_(clock),
      on_confirmed_(std::move(on_confirmed)),
      confirmation_(url_.sentinels.size()),
      listening_(ForAnySentinel(options_), loop, clock, this),
      poll_timer_(loop, [this] { Poll(); }),
      hurry_timer_(loop, [this] { Hurry(); }) {}

absl::Status Sentinels::Start(Connection* primary) {
  primary_ = primary;
  absl::Status status = listening_.Start();
  for (const RedisAddress& address : url_.sentinels) {
    status.Update(AddLink(address, /*in_url=*/true));
  }
  if (status.ok()) poll_timer_.Start(interval_);
  return status;
}

void Sentinels::Stop() {
  finding_.clear();
  awaiting_ = nullptr;
  poll_timer_.Stop();
  hurry_timer_.Stop();
  listening_.Stop();
  for (const auto& link : links_) link->Stop();
}

// ---- The sentinels

absl::Status Sentinels::AddLink(const RedisAddress& address, bool in_url) {
  Connection::Options options = options_;
  options.is_sentinel = true;
  options.url = url_.SentinelAt(address);
  links_.push_back(std::make_unique<SentinelLink>(
      options, in_url, loop_, clock_, std::bind_front(&Sentinels::OnLinkChanged, this)));
  return links_.back()->Start();
}

// The URL may have one name for all sentinels, as a Kubernetes Service is.
void Sentinels::UpdateLinks() {
  const std::vector<const SentinelReport*> reports = Reports();
  std::vector<RedisAddress> wanted;
  for (const SentinelReport* report : reports) {
    if (!confirms() || report->group_size <= url_.sentinels.size()) continue;
    for (const SentinelReport::Peer& peer : report->peers) {
      const auto is_peer = [&](const auto* other) { return other->in_url && other->id == peer.id; };
      if (std::ranges::none_of(reports, is_peer)) wanted.push_back(peer.address);
    }
  }
  // Without a majority, nobody can say that a sentinel is gone for good.
  if (confirmation_.confirmed_by_sentinels() >= polled_at_) {
    std::erase_if(links_, [&](const auto& link) {
      return !link->in_url() && std::ranges::count(wanted, link->address()) == 0;
    });
  }
  for (const RedisAddress& address : wanted) {
    if (links_.size() < url_.sentinels.size() + kMaxUnlistedSentinels &&
        std::ranges::count(links_, address, &SentinelLink::address) == 0 &&
        !AddLink(address, /*in_url=*/false).ok()) {
      links_.pop_back();
    }
  }
}

std::vector<const SentinelReport*> Sentinels::Reports() const {
  std::vector<const SentinelReport*> reports;
  for (const auto& link : links_) {
    if (link->report().has_value()) reports.push_back(&*link->report());
  }
  return reports;
}

void Sentinels::OnConnected() {
  listening_.Healthy();
  listening_.Subscribe("+switch-master", this);
}

void Sentinels::OnReply(const redisReply* reply) {
  // "message", the channel, "NAME OLD_HOST OLD_PORT NEW_HOST NEW_PORT"
  if (reply->elements == 3 &&
      absl::StartsWith(TextOf(reply->element[2]), url_.primary_name + " ")) {
    Hurry();
  }
}

void Sentinels::Hurry() {
  hurry_until_ = clock_.Now() + kHurryFor;
  poll_timer_.Start(absl::ZeroDuration());
}

void Sentinels::Poll() {
  const BootTime now = clock_.Now();
  UpdateLinks();
  const BootTime before = std::exchange(polled_at_, now);
  if (now - before > 2 * kMaxPollInterval) trying_since_ = now;
  now < hurry_until_ ? poll_timer_.Start(kHurriedInterval) : poll_timer_.StartAligned(interval_);
  const bool lacks_majority = confirms() && confirmation_.confirmed_by_sentinels() < before;
  for (const auto& link : links_) link->Ask(/*with_lists=*/lacks_majority);
  if (!lacks_majority || !IsConnectedToPrimary()) return;
  ReadReplicas();
  CheckPrimary(now);
}

void Sentinels::OnLinkChanged(const SentinelLink& link) {
  if (!link.report().has_value()) return FailIfAllAreDown();
  const BootTime now = clock_.Now();
  const std::vector<const SentinelReport*> reports = Reports();
  NoteDenials(reports);
  const auto names_it = [this](const SentinelReport* report) {
    return report->primary.IsSame(*confirmation_.primary());
  };
  const bool abandoned =
      !confirms() && confirmation_.primary().has_value() && std::ranges::none_of(reports, names_it);
  const bool stuck = down_since_ + kPatience < now && !primary_->connected();
  const bool replaced = confirmation_.OnReports(reports, /*try_another=*/abandoned || stuck);
  const RedisUrl primary = url_.At(confirmation_.primary()->address);
  if (replaced) {
    down_since_ = now;
    awaiting_ = nullptr;
    options_.log(LogLevel::kWarn,
                 absl::StrCat("the sentinels have promoted another server: ", primary.Describe()));
    primary_->Break(absl::StrCat("the primary has changed: ", primary.Describe()));
  }
  // The others hear of a failover a moment after the first.
  if (link.report()->named_since >= link.report()->asked && now >= hurry_until_) Hurry();
  Publish();
  for (const Connection::Found& found : std::exchange(finding_, {})) found(primary);
}

void Sentinels::NoteDenials(Confirmation::Reports reports) {
  const auto* const denied =
      std::ranges::find_if(reports, [](const auto* report) { return !report->denial.empty(); });
  const bool was_denied = std::exchange(denied_, denied != reports.end());
  if (!denied_ || was_denied || !url_.confirm_primary) return;
  options_.log(LogLevel::kWarn,
               absl::StrCat("the primary cannot be confirmed, so a partition can give a key two "
                            "holders; allow +sentinel|master +sentinel|myid +sentinel|sentinels "
                            "+sentinel|replicas: ",
                            (*denied)->denial));
}

void Sentinels::Find(Connection::Found found) {
  finding_.push_back(std::move(found));
  for (const auto& link : links_) link->Ask(/*with_lists=*/false);
  FailIfAllAreDown();
}

void Sentinels::FailIfAllAreDown() {
  std::vector<std::string> failures;
  for (const auto& link : links_) {
    if (link->failure().empty()) return;
    if (link->in_url() && std::ranges::count(failures, link->failure()) == 0) {
      failures.push_back(link->failure());
    }
  }
  absl::StatusOr<RedisUrl> primary = Fail(
      Reason::kStoreUnreachable, "",
      absl::StrCat("no sentinel reported the primary's address: ", absl::StrJoin(failures, "; ")));
  // Its replicas can go on confirming it.
  if (confirms() && IsConfirmed()) primary = url_.At(confirmation_.primary()->address);
  for (const Connection::Found& found : std::exchange(finding_, {})) found(primary);
}

std::optional<int64_t> Sentinels::epoch() const {
  SentinelReport::Primary primary = confirmation_.primary().value_or(SentinelReport::Primary());
  for (const SentinelReport* report : Reports()) {
    if (report->primary.address == primary.address) {
      primary.epoch = std::max(primary.epoch, report->primary.epoch);
    }
  }
  return primary.epoch;
}

// ---- The primary

bool Sentinels::IsConnectedToPrimary() const {
  const RedisUrl& server = primary_->server();
  return primary_->connected() &&
         confirmation_.primary()->address == RedisAddress{server.host, server.port};
}

bool Sentinels::IsConfirmed() const {
  const BootTime confirmed = confirmation_.confirmed();
  return !confirms() || (confirmed != BootTime() && clock_.Now() - confirmed < max_lease_ / 2);
}

void Sentinels::AwaitConfirmation(std::function<void()> then) {
  if (!IsConnectedToPrimary()) return primary_->Break("the primary has changed");
  if (IsConfirmed()) return then();
  awaiting_ = std::move(then);
  if (!warned_) Hurry();
}

void Sentinels::OnPrimaryDown() {
  awaiting_ = nullptr;
  reads_replicas_ = false;
  trying_since_ = BootTime::Infinite();
  down_since_ = std::min(down_since_, clock_.Now());
}

void Sentinels::ReadReplicas() {
  if (std::exchange(reads_replicas_, true)) return;
  const auto read = [this, sent = clock_.Now()](const redisReply* reply) {
    reads_replicas_ = false;
    if (reply == nullptr || IsError(reply) || !IsConnectedToPrimary()) return;
    ServerInfo server;
    ParseInfo(TextOf(reply), &server);
    confirmation_.OnReplicas(server, sent);
    Publish();
  };
  // WAIT sends the replicas a request for their offsets. So the first one gives them something new
  // to acknowledge, and the second has them do it.
  primary_->Call({"INFO", "replication"}, read);
  for (int i = 0; i < 2 && confirmation_.has_all_replicas(); ++i) {
    primary_->Call({"WAIT", "255", "1"}, [](const redisReply*) {});
  }
  primary_->Call({"INFO", "replication"}, read);
  primary_->Flush();
}

void Sentinels::Publish() {
  on_confirmed_(confirms() ? confirmation_.confirmed() : BootTime::Infinite());
  if (!IsConfirmed()) return;
  if (clock_.Now() - confirmation_.confirmed() < kWarnAfter && std::exchange(warned_, false)) {
    options_.log(LogLevel::kInfo, "the primary is confirmed again");
  }
  if (awaiting_ == nullptr) return;
  std::exchange(awaiting_, nullptr)();
  primary_->Flush();
}

// Clients then still have half of the longest lease to move to another daemon.
void Sentinels::CheckPrimary(BootTime now) {
  trying_since_ = std::min(trying_since_, now);
  if (now - trying_since_ < kPatience) return;
  const std::string why = absl::StrCat("the primary at ", primary_->server().Describe(),
                                       " may have been replaced: ", confirmation_.Shortfall());
  if (!IsConfirmed()) {
    warned_ = true;
    return primary_->Break(why);
  }
  const absl::Duration age = now - confirmation_.confirmed();
  if (age < kWarnAfter || std::exchange(warned_, true)) return;
  options_.log(LogLevel::kWarn, absl::StrCat(why, "; grants and renewals stop in ",
                                             DurationText(max_lease_ / 2 - age)));
}

}  // namespace holdfast::redis
