// SPDX-License-Identifier: Apache-2.0
#include "client/cpp/session_pool.h"

#include <chrono>
#include <utility>

#include "absl/strings/str_cat.h"
#include "client/cpp/exit_list.h"
#include "client/cpp/failures.h"
#include "client/lib/backoff.h"

namespace holdfast::client {
namespace {

constexpr std::chrono::seconds kReturnInterval(5);  // between two checks of the local daemon

// Unlike an atexit handler, this runs after the program's static destructors, which may use locks.
// On macOS it could run before them, so there the keys wait for the TTL instead.
#ifndef __APPLE__
[[gnu::destructor]] void CloseSessionsAtExit() {
  ExitList<SharedSession>::CallEach(&SharedSession::CloseAtExit);
}
#endif

}  // namespace

SessionPool::SessionPool(const ClientOptions& options, Dialer& dialer,
                         std::shared_ptr<BackgroundReleases> releases)
    : options_(options),
      dialer_(dialer),
      releases_(std::move(releases)),
      thread_([this](const std::stop_token& stop) { Run(stop); }) {}

absl::StatusOr<std::shared_ptr<SharedSession>> SessionPool::Get(const std::stop_token& stop) {
  std::unique_lock lock(monitor_->mutex);
  if (current_ != nullptr && !current_->retired()) return current_;
  wanted_ = true;
  monitor_->changed.notify_all();
  const uint64_t round = rounds_;
  if (!monitor_->changed.wait(lock, stop, [&] { return rounds_ != round; })) return StoppedError();
  if (current_ != nullptr) return current_;
  return last_failure_.ok() ? absl::UnavailableError("the session ended at once") : last_failure_;
}

void SessionPool::Revoke() {
  std::vector<std::shared_ptr<SharedSession>> revoked;  // dropping the last reference would block
  for (const std::weak_ptr<SharedSession>& weak : Sessions()) {
    if (auto session = weak.lock()) revoked.emplace_back(std::move(session))->Revoke();
  }
}

void SessionPool::Close() {
  thread_.request_stop();
  thread_.join();
  for (const std::weak_ptr<SharedSession>& weak : Sessions()) {
    if (const auto session = weak.lock()) session->Close();
  }
}

std::vector<std::weak_ptr<SharedSession>> SessionPool::Sessions() {
  const std::lock_guard lock(monitor_->mutex);
  return sessions_;
}

void SessionPool::Run(const std::stop_token& stop) {
  std::unique_lock lock(monitor_->mutex);
  const auto has_work = [&] { return current_ == nullptr ? wanted_ : current_->retired(); };
  const bool has_local = options_.addresses.size() > 1 && IsLocal(options_.addresses.front());
  while (true) {
    const bool woken = has_local && current_ != nullptr
                           ? monitor_->changed.wait_for(lock, stop, kReturnInterval, has_work)
                           : monitor_->changed.wait(lock, stop, has_work);
    if (stop.stop_requested()) return;
    if (!woken) {
      SharedSession& session = *current_;  // only this thread replaces it
      lock.unlock();
      ReturnToLocal(session, stop);
      lock.lock();
      continue;
    }
    if (std::shared_ptr<SharedSession> retired = std::exchange(current_, nullptr)) {
      lock.unlock();
      retired.reset();  // closing waits for the session's threads, which take the monitor
      lock.lock();
      continue;
    }
    lock.unlock();
    auto opened = OpenAny(stop);
    lock.lock();
    last_failure_ = opened.status();
    current_ = std::move(opened).value_or(nullptr);
    std::erase_if(sessions_, [](const auto& weak) { return weak.expired(); });
    if (current_ != nullptr) sessions_.push_back(current_);
    wanted_ = false;
    ++rounds_;
    monitor_->changed.notify_all();
  }
}

void SessionPool::ReturnToLocal(SharedSession& session, const std::stop_token& stop) {
  const std::string address = session.Address();
  if (address.empty() || address == dialer_.address(0) || !dialer_.IsServing(0, stop)) return;
  turn_ = 0;
  session.Retire();
}

absl::StatusOr<std::shared_ptr<SharedSession>> SessionPool::OpenAny(const std::stop_token& stop) {
  absl::Status status = StoppedError();
  for (size_t left = options_.addresses.size(); left > 0 && !stop.stop_requested(); --left) {
    auto session = std::make_shared<SharedSession>(releases_, warnings_, [monitor = monitor_] {
      const std::lock_guard lock(monitor->mutex);
      monitor->changed.notify_all();
    });
    const size_t turn = turn_++;
    status = Open(*session, turn);
    if (status.ok()) {
      dialer_.NoteConnected();
      ExitList<SharedSession>::Add(session);
      return session;
    }
    if (!absl::IsUnavailable(status)) return status;
    status = absl::UnavailableError(
        absl::StrCat("daemon ", dialer_.address(turn), ": ", status.message()));
  }
  Pause(Backoff::kFirst, stop);  // limits the dial rate, however many callers retry
  return status;
}

absl::Status SessionPool::Open(SharedSession& session, size_t turn) const {
  auto channel = dialer_.Dial(turn);
  // The options were valid at first: the files may be in the middle of a rotation.
  if (!channel.ok()) return absl::UnavailableError(channel.status().message());
  SessionOptions options;
  options.client_name = options_.name;
  options.ttl = absl::FromChrono(options_.ttl);
  // Without a TTL, pings still detect a silent daemon.
  if (options.ttl == absl::ZeroDuration()) options.max_ping_interval = limits::kDefaultTtl / 3;
  options.release_on_disconnect = options_.release_on_disconnect;
  options.reconnect_grace = absl::FromChrono(options_.reconnect_grace);
  options.away_timeout = absl::FromChrono(options_.connect_timeout);
  options.failover_time = absl::Seconds(1);
  dialer_.Route(turn, options);
  return session.Open(*std::move(channel), std::move(options));
}

}  // namespace holdfast::client
