// SPDX-License-Identifier: Apache-2.0
#include "src/engine/observe/watching.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "src/base/limits.h"
#include "src/base/status.h"
#include "src/engine/api/store_trouble.h"
#include "src/engine/api/validate.h"

namespace holdfast::engine {

void Watching::Handle(engine::Watch command) {
  const ReplyTo reply_to = command.head.reply_to;
  const uint64_t connection = command.head.connection;
  absl::Status valid = Validate(command);
  if (valid.ok() && !turn_.store_up) valid = turn_.StoreUnreachable();
  if (valid.ok()) valid = CheckQuota(command.head.principal);
  if (valid.ok() && watches_.size() >= limits::kMaxWatchers) {
    valid = Fail(Reason::kLimitReached, "watchers",
                 absl::StrCat("this daemon has reached its limit of ", limits::kMaxWatchers,
                              " watches; use one watch for each program"));
  }
  if (valid.ok() && watches_.Shared().HasItsShare(connection, limits::kMaxWatchers)) {
    valid = Fail(
        Reason::kLimitReached, "watchers",
        absl::StrCat(
            "this daemon is near its limit of ", limits::kMaxWatchers,
            " watches, and this connection has used its share; use one watch for each program"));
  }
  if (!valid.ok()) return outbox_.Reply(reply_to, valid);
  Watcher watcher{.to = reply_to,
                  .connection = connection,
                  .principal = command.head.principal,
                  .credential = command.head.credential,
                  .keys = {std::move(command.ns), std::move(command.prefix), command.exact}};
  Ask(watcher);
  watches_.Add(std::move(watcher));
  announcer_.set_watched_here(true);
}

absl::Status Watching::CheckQuota(const SharedText& principal) {
  const Tenant* const tenant = tenants_.Of(principal);
  if (tenant == nullptr) return absl::OkStatus();
  const auto used = static_cast<size_t>(std::ranges::count_if(
      watches_.All(), [&](const Watcher* watcher) { return watcher->principal == principal; }));
  return used < tenant->quotas.watches ? absl::OkStatus() : tenant->Exceeded(kWatchesQuota);
}

void Watching::EndRevoked() {
  std::vector<std::pair<uint64_t, absl::Status>> ended;
  for (const Watcher* watcher : watches_.All()) {
    const SharedText& principal = watcher->principal;
    if (!turn_.Restricts(principal)) continue;
    const KeyName prefix{watcher->keys.ns, watcher->keys.prefix};
    const bool allowed = watcher->keys.exact
                             ? turn_.policy->Allows(principal, Action::kWatch, prefix)
                             : turn_.policy->AllowsSome(principal, Action::kWatch, prefix);
    if (!turn_.policy->Accepts(principal, watcher->credential)) {
      // Clients retry on UNAVAILABLE, and then read their token file again.
      ended.emplace_back(
          watcher->to.channel,
          allowed ? absl::UnavailableError("the policy no longer accepts this watch's credential; "
                                           "watch again with a current one")
                  : CredentialRevoked(principal));
    } else if (!allowed) {
      ended.emplace_back(watcher->to.channel,
                         Denied(principal, watcher->credential, Action::kWatch, prefix));
    }
  }
  for (auto& [channel, why] : ended) {
    outbox_.Send(channel, EndStream{std::move(why)});
    OnChannelClosed(channel);
  }
}

void Watching::Ask(Watcher& watcher) {
  watcher.request = outbox_.Ask(watcher.keys, ForWatch{watcher.to.channel});
}

void Watching::OnAnswer(uint64_t channel, const StoreReply& reply) {
  Watcher* const watcher = watches_.Find(channel);
  if (watcher == nullptr || watcher->request != reply.id) return;
  watcher->request = 0;
  if (const auto* failure = std::get_if<StoreFailure>(&reply.result)) {
    const bool gone = failure->kind == StoreFailureKind::kUnreachable;
    if (watcher->began && gone) return;  // it is asked again at kUp
    if (watcher->began) {
      outbox_.Send(channel, EndStream{StatusOf(*failure)});
    } else {
      outbox_.Reply(watcher->to, StatusOf(*failure));
    }
    return OnChannelClosed(channel);
  }
  if (!watcher->began) {
    watcher->began = true;
    return outbox_.Reply(watcher->to, WatchBegan{});
  }
  if (std::exchange(watcher->missed, false)) outbox_.Send(channel, Watched{});
}

void Watching::OnChannelClosed(uint64_t channel) {
  const Watcher* const closed = watches_.Find(channel);
  if (closed == nullptr) return;
  WatchOp watch = closed->keys;
  watches_.Remove(channel);
  const auto is_same = [&](const Watcher* other) { return other->keys == watch; };
  if (watches_.size() == 0) {
    announcer_.set_watched_here(false);
    outbox_.Tell(UnwatchOp{});
  } else if (std::ranges::none_of(watches_.All(), is_same)) {
    outbox_.Tell(UnwatchOp{std::move(watch)});
  }
}

void Watching::OnNews(const StoreEvent& event) {
  if (watches_.size() == 0) return;
  const std::shared_ptr<const KeyNews> news = watches_.Judge(event.news);
  if (news == nullptr) return;
  for (Watcher* watcher : watches_.All()) {
    if (watcher->began && watcher->keys.Covers(news->name) &&
        turn_.Allows(watcher->principal, Action::kWatch, news->name)) {
      outbox_.Send(watcher->to.channel, Watched{news});
    }
  }
}

void Watching::OnNewsMissed() {
  for (const Watcher* watcher : watches_.All()) {
    if (watcher->began && !watcher->missed) outbox_.Send(watcher->to.channel, Watched{});
  }
}

void Watching::Resume() {
  for (Watcher* watcher : watches_.All()) Ask(*watcher);
}

void Watching::Suspend() {
  announcer_.set_watched_elsewhere(false);  // as far as is known
  for (Watcher* watcher : watches_.All()) watcher->missed = watcher->began;
}

}  // namespace holdfast::engine
