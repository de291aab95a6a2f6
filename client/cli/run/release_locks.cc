// SPDX-License-Identifier: Apache-2.0
#include "client/cli/run/release_locks.h"

#include <algorithm>
#include <condition_variable>
#include <mutex>

#include "client/lib/sessionless_hold.h"
#include "src/base/status.h"

namespace holdfast::cli {
namespace {

// A release that got STORE_UNREACHABLE is confirmed later, without another callback.
constexpr std::chrono::milliseconds kPollInterval(100);

}  // namespace

struct LockRelease::Replies {
  std::mutex mutex;
  std::condition_variable_any arrived;  // awaited by Await
  // Guarded by mutex.
  std::vector<absl::Status> refusals;
  size_t count = 0;
};

LockRelease::LockRelease(client::Session& session, const std::vector<v1::Grant>& grants, bool undo,
                         std::optional<uint32_t> exit_code)
    : session_(session), grants_(grants), replies_(std::make_shared<Replies>()) {
  replies_->refusals.resize(grants.size());
  for (size_t i = 0; i < grants.size(); ++i) {
    const auto note = [replies = replies_, i](const absl::Status& refusal) {
      const std::lock_guard lock(replies->mutex);
      replies->refusals[i] = refusal;
      ++replies->count;
      replies->arrived.notify_all();
    };
    const std::string& hold_id = grants[i].hold_id();
    if (const auto loss = session.LossOf(hold_id)) {
      if (loss->told) session.PostLostAck(hold_id);
      note(Fail(Reason::kLeaseExpired, "", loss->message));
    } else {
      session.PostRelease(hold_id, undo, note, exit_code);
    }
  }
}

void LockRelease::Await(const std::stop_token& stop) const {
  // The session calls back under its own mutex, so it is never asked under this one.
  for (size_t seen = 0; MachineClock().Now() < deadline() && !stop.stop_requested();) {
    std::unique_lock lock(replies_->mutex);
    replies_->arrived.wait_for(lock, stop, kPollInterval, [&] { return replies_->count != seen; });
    seen = replies_->count;
  }
}

BootTime LockRelease::deadline() const {
  BootTime last;
  if (!session_.end_status().ok()) return last;
  for (const v1::Grant& grant : grants_) {
    last = std::max(last, session_.ReleasePendingUntil(grant.hold_id()).value_or(BootTime()));
  }
  return last;
}

bool LockRelease::WasLost(size_t index) const {
  const std::lock_guard lock(replies_->mutex);
  return client::HoldIsGone(replies_->refusals[index]);
}

absl::Status LockRelease::WhyNotReleased(size_t index) const {
  if (session_.ReleasePendingUntil(grants_[index].hold_id()).has_value()) {
    return absl::UnavailableError("no daemon confirmed it");
  }
  const std::lock_guard lock(replies_->mutex);
  return replies_->refusals[index];
}

}  // namespace holdfast::cli
