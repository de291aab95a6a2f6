// SPDX-License-Identifier: Apache-2.0
#include "src/engine/observe/watches.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "src/base/limits.h"
#include "src/base/status.h"
#include "src/engine/api/errors.h"
#include "src/engine/api/validate.h"
#include "src/engine/support/connection_shares.h"

namespace holdfast::engine {

void Watches::Handle(engine::Watch command) {
  const ReplyTo reply_to = command.head.reply_to;
  absl::Status valid = Validate(command);
  if (valid.ok() && !ctx_.store_up) valid = ctx_.StoreUnreachable();
  if (valid.ok()) valid = CheckLimits(command.head);
  if (!valid.ok()) return ctx_.outbox.Reply(reply_to, valid);
  Watcher& watcher = watchers_[reply_to.channel];
  watcher = {.to = reply_to,
             .connection = command.head.connection,
             .principal = command.head.principal,
             .credential = command.head.credential,
             .keys = {std::move(command.ns), std::move(command.prefix), command.exact}};
  Subscribe(watcher);
  ctx_.publisher.set_watched_here(true);
}

absl::Status Watches::CheckLimits(const CommandHead& head) {
  size_t of_principal = 0;
  ConnectionShares shares;
  for (const auto& [channel, watcher] : watchers_) {
    if (watcher.principal == head.principal) ++of_principal;
    shares.Add(watcher.connection);
  }
  const Tenant* const tenant = ctx_.tenants.Of(head.principal);
  if (tenant != nullptr && of_principal >= tenant->quotas.watches) {
    return tenant->Exceeded(kWatchesQuota);
  }
  if (watchers_.size() >= limits::kMaxWatchers) {
    return Fail(Reason::kLimitReached, "watchers",
                absl::StrCat("this daemon has reached its limit of ", limits::kMaxWatchers,
                             " watches; use one watch for each program"));
  }
  if (!shares.HasUsedShare(head.connection, limits::kMaxWatchers)) return absl::OkStatus();
  return Fail(
      Reason::kLimitReached, "watchers",
      absl::StrCat(
          "this daemon is near its limit of ", limits::kMaxWatchers,
          " watches, and this connection has used its share; use one watch for each program"));
}

void Watches::EndRevoked() {
  std::vector<std::pair<uint64_t, absl::Status>> ended;
  for (const auto& [channel, watcher] : watchers_) {
    const SharedText& principal = watcher.principal;
    if (!ctx_.Restricts(principal)) continue;
    const KeyName prefix{watcher.keys.ns, watcher.keys.prefix};
    const bool allowed = watcher.keys.exact
                             ? ctx_.policy->Allows(principal, Action::kWatch, prefix)
                             : ctx_.policy->AllowsSome(principal, Action::kWatch, prefix);
    if (!ctx_.policy->Accepts(principal, watcher.credential)) {
      // Clients retry on UNAVAILABLE, and then read their token file again.
      ended.emplace_back(
          channel,
          allowed ? absl::UnavailableError("the policy no longer accepts this watch's credential; "
                                           "watch again with a current one")
                  : CredentialRevoked(principal));
    } else if (!allowed) {
      ended.emplace_back(channel, Denied(principal, watcher.credential, Action::kWatch, prefix));
    }
  }
  for (auto& [channel, why] : ended) {
    ctx_.outbox.Send(channel, EndStream{std::move(why)});
    OnChannelClosed(channel);
  }
}

void Watches::Subscribe(Watcher& watcher) {
  watcher.request = ctx_.outbox.Request(watcher.keys, ForWatch{watcher.to.channel});
}

void Watches::OnReply(uint64_t channel, const StoreReply& reply) {
  const auto found = watchers_.find(channel);
  if (found == watchers_.end() || found->second.request != reply.id) return;
  Watcher& watcher = found->second;
  watcher.request = 0;
  if (const auto* failure = std::get_if<StoreFailure>(&reply.result)) {
    const bool gone = failure->kind == StoreFailureKind::kUnreachable;
    if (watcher.began && gone) return;  // Resume subscribes again
    if (watcher.began) {
      ctx_.outbox.Send(channel, EndStream{StatusOf(*failure)});
    } else {
      ctx_.outbox.Reply(watcher.to, StatusOf(*failure));
    }
    return OnChannelClosed(channel);
  }
  if (!watcher.began) {
    watcher.began = true;
    return ctx_.outbox.Reply(watcher.to, WatchBegan{});
  }
  if (std::exchange(watcher.missed, false)) ctx_.outbox.Send(channel, Watched{});
}

void Watches::OnChannelClosed(uint64_t channel) {
  const auto closed = watchers_.find(channel);
  if (closed == watchers_.end()) return;
  WatchOp watch = std::move(closed->second.keys);
  watchers_.erase(closed);
  const auto is_same = [&](const auto& other) { return other.second.keys == watch; };
  if (watchers_.empty()) {
    ended_.clear();
    oldest_.clear();
    ctx_.publisher.set_watched_here(false);
    ctx_.outbox.Post(UnwatchOp{});
  } else if (std::none_of(watchers_.begin(), watchers_.end(), is_same)) {
    ctx_.outbox.Post(UnwatchOp{std::move(watch)});
  }
}

void Watches::OnEvent(const StoreEvent& from_store) {
  if (watchers_.empty()) return;
  const std::shared_ptr<const KeyNews> event = Deduplicate(from_store.news);
  if (event == nullptr) return;
  for (auto& [channel, watcher] : watchers_) {
    if (watcher.began && watcher.keys.Covers(event->name) &&
        ctx_.Allows(watcher.principal, Action::kWatch, event->name)) {
      ctx_.outbox.Send(channel, Watched{event});
    }
  }
}

void Watches::OnGap() {
  for (const auto& [channel, watcher] : watchers_) {
    if (watcher.began && !watcher.missed) ctx_.outbox.Send(channel, Watched{});
  }
}

void Watches::Resume() {
  for (auto& [channel, watcher] : watchers_) Subscribe(watcher);
}

void Watches::Suspend() {
  // the store reports its watchers again when it is back
  ctx_.publisher.set_watched_elsewhere(false);
  for (auto& [channel, watcher] : watchers_) watcher.missed = watcher.began;
}

std::shared_ptr<const KeyNews> Watches::Deduplicate(std::shared_ptr<const KeyNews> event) {
  if (event->kind == KeyNews::Kind::kWaiting) return event;
  const auto known = ended_.find(event->hold_id);
  const bool seen = known != ended_.end();
  if (event->kind == KeyNews::Kind::kGranted) {
    if (seen) return nullptr;
    Remember(event->hold_id, /*ended=*/false);
    return event;
  }
  if (seen && known->second) return nullptr;
  Remember(event->hold_id, /*ended=*/true);
  if (event->kind != KeyNews::Kind::kUndone) return event;
  if (!seen) return nullptr;
  auto released = std::make_shared<KeyNews>(*event);
  released->kind = KeyNews::Kind::kReleased;
  return released;
}

void Watches::Remember(const SharedText& hold_id, bool ended) {
  const auto [it, is_new] = ended_.insert_or_assign(hold_id, ended);
  if (!is_new) return;
  oldest_.push_back(hold_id);
  if (oldest_.size() <= limits::kRememberedEnds) return;
  ended_.erase(oldest_.front());
  oldest_.pop_front();
}

}  // namespace holdfast::engine
