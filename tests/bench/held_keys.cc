// SPDX-License-Identifier: Apache-2.0
#include "tests/bench/held_keys.h"

#include <algorithm>

#include "absl/strings/str_cat.h"

namespace holdfast::bench {
namespace {

constexpr int kKeysPerSession = 50'000;
constexpr int kInFlightPerSession = 256;
constexpr absl::Duration kLongest = absl::Minutes(2);

}  // namespace

std::string HeldKeys::NameInRedis(int index) const {
  return absl::StrCat("holdfast:default:", admitted_[static_cast<size_t>(index)]);
}

absl::Status HeldKeys::Take(const std::string& address, int count, absl::Duration lease) {
  lease_ = lease;
  limit_ = clock_.Now() + kLongest;
  for (int first = 0; first < count; first += kKeysPerSession) {
    sessions_.push_back(std::make_unique<Session>());
    Session& session = *sessions_.back();
    session.next = first;
    session.end = std::min(first + kKeysPerSession, count);
    session.stream = std::make_unique<Stream>(
        &loop_, Connect(address),
        [this, &session](const v1::SessionEvent& event) { OnEvent(session, event); });
  }
  absl::Status status = loop_.RunUntil([this] {
    return std::all_of(sessions_.begin(), sessions_.end(),
                       [](auto& session) { return session->stream->opened(); });
  });
  if (!status.ok()) return status;
  for (const auto& session : sessions_) {
    for (int i = 0; i < kInFlightPerSession; ++i) Acquire(*session);
    session->stream->Flush();
  }
  status = loop_.RunUntil([this] { return in_flight_ == 0 || !failure_.ok(); });
  if (!status.ok()) return status;
  if (failure_.ok() && admitted_.empty()) return absl::InternalError("no key was admitted");
  return failure_;
}

void HeldKeys::OnEvent(Session& session, const v1::SessionEvent& event) {
  const v1::SessionReply& reply = event.reply();
  if (reply.acquire().has_grant()) {
    admitted_.push_back(reply.acquire().grant().key());
  } else if (reply.error().reason() != v1::ERROR_REASON_LIMIT_REACHED) {
    failure_ = absl::InternalError(absl::StrCat("not held: ", event.ShortDebugString()));
    return;
  }
  --in_flight_;
  Acquire(session);
}

void HeldKeys::Acquire(Session& session) {
  if (session.next == session.end || clock_.Now() >= limit_) return;
  v1::AcquireRequest& acquire = *session.stream->Add().mutable_acquire();
  ++in_flight_;
  acquire.set_key(absl::StrCat("bench:held:", session.next++));
  acquire.mutable_lease()->set_seconds(absl::ToInt64Seconds(lease_));
  acquire.mutable_lease()->set_nanos(
      static_cast<int32_t>(absl::ToInt64Nanoseconds(lease_ % absl::Seconds(1))));
  acquire.mutable_max_hold();  // 0: no limit
}

}  // namespace holdfast::bench
