// SPDX-License-Identifier: Apache-2.0
#include "client/cpp/background_releases.h"

#include <algorithm>
#include <cstdlib>
#include <utility>

#include "absl/strings/str_cat.h"
#include "client/cpp/exit_list.h"
#include "client/cpp/failures.h"
#include "client/lib/unary_calls.h"

namespace holdfast::client {
namespace {

void FlushAtExit() { ExitList<BackgroundReleases>::CallEach(&BackgroundReleases::Close); }

std::chrono::nanoseconds TimeUntil(BootTime deadline) {
  return absl::ToChronoNanoseconds(deadline - MachineClock().Now());
}

}  // namespace

void BackgroundReleases::Enable() {
  [[maybe_unused]] static const int registered = std::atexit(FlushAtExit);
  ExitList<BackgroundReleases>::Add(weak_from_this());
  const std::lock_guard lock(mutex_);
  enabled_ = true;
}

BackgroundReleases::Done BackgroundReleases::Add(const std::string& key,
                                                 const SharedSession* session) {
  const std::lock_guard lock(mutex_);
  if (!enabled_ || pending_.size() >= kMaxPending) return nullptr;
  const auto entry =
      pending_.emplace(key, Pending{session, MachineClock().Now() + kResponseTimeout});
  return [self = shared_from_this(), entry](const absl::Status& status) {
    if (!status.ok()) {
      WarnInBackground(absl::StrCat("the background release of '", entry->first,
                                    "' failed: ", status.message()));
    }
    const std::lock_guard removing(self->mutex_);
    self->pending_.erase(entry);
    self->removed_.notify_all();
  };
}

void BackgroundReleases::Await(const std::string& key, const SharedSession* except,
                               const std::stop_token& stop) {
  std::unique_lock lock(mutex_);
  if (pending_.empty()) return;
  const BootTime latest = MachineClock().Now() + kResponseTimeout;  // of a release so far
  const auto last_deadline = [&] {
    BootTime last;
    for (auto [it, end] = pending_.equal_range(key); it != end; ++it) {
      const Pending& release = it->second;
      if (release.session != except && release.deadline <= latest) {
        last = std::max(last, release.deadline);
      }
    }
    return last;
  };
  removed_.wait_for(lock, stop, TimeUntil(last_deadline()),
                    [&] { return last_deadline() == BootTime(); });
}

void BackgroundReleases::Close() {
  std::unique_lock lock(mutex_);
  const bool first = std::exchange(enabled_, false);
  BootTime last;
  for (const auto& [key, release] : pending_) last = std::max(last, release.deadline);
  if (removed_.wait_for(lock, TimeUntil(last), [&] { return pending_.empty(); }) || !first) return;
  const std::string unanswered =
      absl::StrCat("the background release of '", pending_.begin()->first, "'",
                   pending_.size() > 1 ? absl::StrCat(" and ", pending_.size() - 1, " more") : "",
                   " got no response; a key that was not released is free when its lease ends");
  lock.unlock();
  Warn(unanswered);
}

}  // namespace holdfast::client
