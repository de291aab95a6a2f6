// SPDX-License-Identifier: Apache-2.0
#include "tests/bench/session_ring.h"

#include "absl/strings/str_cat.h"

namespace holdfast::bench {
namespace {

constexpr int kStreamsPerConnection = 100;
constexpr int kRingInFlight = 10;

}  // namespace

absl::Status OpenSessions(Loop* loop, const std::string& address, int count,
                          const std::function<Stream::Handler(size_t session)>& handler,
                          std::vector<std::unique_ptr<Stream>>& streams) {
  std::shared_ptr<grpc::Channel> channel;
  for (int i = 0; i < count; ++i) {
    if (i % kStreamsPerConnection == 0) channel = Connect(address);
    streams.push_back(std::make_unique<Stream>(loop, channel, handler(streams.size())));
  }
  size_t opened = 0;
  return loop->RunUntil([&] {
    while (opened < streams.size() && streams[opened]->opened()) ++opened;
    return opened == streams.size();
  });
}

absl::Status SessionRing::Open(const std::string& address, int sessions) {
  const auto handler = [this](size_t session) {
    return [this, session](const v1::SessionEvent& event) { On(session, event); };
  };
  const absl::Status status = OpenSessions(&loop_, address, sessions, handler, sessions_);
  for (size_t i = 0; i < sessions_.size(); ++i) idle_.push_back(i);
  return status;
}

absl::StatusOr<double> SessionRing::Run(absl::Duration span) {
  count_ = 0;
  end_ = clock_.Now() + span;
  for (int i = 0; i < kRingInFlight; ++i) Acquire();
  const absl::Status status = loop_.RunUntil([this] { return busy_ == 0 || !failure_.ok(); });
  if (!status.ok()) return status;
  if (!failure_.ok()) return failure_;
  return count_;
}

void SessionRing::Acquire() {
  ++busy_;
  const size_t session = idle_.front();
  idle_.pop_front();
  v1::AcquireRequest& acquire = *sessions_[session]->Add().mutable_acquire();
  acquire.set_key(absl::StrCat("bench:ring:", session));
  acquire.mutable_wait()->set_seconds(60);
  sessions_[session]->Flush();
}

void SessionRing::On(size_t session, const v1::SessionEvent& event) {
  if (event.reply().acquire().has_grant()) {
    const v1::Grant& grant = event.reply().acquire().grant();
    v1::ReleaseRequest& release = *sessions_[session]->Add().mutable_release();
    release.set_key(grant.key());
    release.set_owner(grant.owner());
    release.set_hold_id(grant.hold_id());
  } else if (event.reply().has_release()) {
    --busy_;
    ++count_;
    idle_.push_back(session);
    if (clock_.Now() < end_) Acquire();
  } else {
    failure_ = absl::InternalError(absl::StrCat("a pair failed: ", event.ShortDebugString()));
  }
}

}  // namespace holdfast::bench
