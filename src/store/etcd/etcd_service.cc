// SPDX-License-Identifier: Apache-2.0
#include "src/store/etcd/etcd_service.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "src/store/etcd/etcd_channel.h"
#include "src/store/etcd/etcd_service_impl.h"
#include "src/store/etcd/stored.h"
#include "src/store/etcd/verdict.h"
#include "src/store/uv_alarm.h"

namespace holdfast {
namespace etcd {
namespace {

// This also keeps the login token alive, which etcd drops after 5 idle minutes.
constexpr absl::Duration kFenceRenewal = kWitnessRenewal;
constexpr absl::Duration kRevisionPoll = absl::Seconds(1);
constexpr int kMaxLostLeases = 3;

// The revision that a record gets when it is written at etcd's `revision`.
int64_t RecordRevision(int64_t revision) {
  return SnapshotAfter("any", 0, revision).version.revision;
}

grpc::Status Unavailable(const std::string& why) { return {grpc::StatusCode::UNAVAILABLE, why}; }

}  // namespace

versioned::Reply Failed(const grpc::Status& status) {
  versioned::Reply reply;
  reply.kind = versioned::Reply::Kind::kFailed;
  reply.failure = FailureOf(status);
  return reply;
}

EtcdService::EtcdService(EtcdUrl url, const EtcdServiceOptions& options, uv_loop_t* loop)
    : url_(std::move(url)),
      names_(url_.prefix),
      clock_(options.clock),
      random_(options.random),
      loop_(loop),
      id_(absl::StrCat(absl::Hex(random_()), absl::Hex(random_()))),
      queue_(options.queue),
      pin_(url_.servers.size(), ClusterPin::Replacement::kRefuse),
      fence_{names_.Fence(id_), ""},
      fence_term_(options.max_lease),
      reconnector_({.response_timeout = ResponseTimeout(options.max_lease),
                    .servers = url_.servers.size(),
                    .random = random_},
                   UvAlarms(loop), *clock_, this) {}

absl::Status EtcdService::Start(versioned::ServiceListener* listener) {
  listener_ = listener;
  completions_ = std::make_shared<Completions>(queue_, [this] { Flush(); });
  timer_ = new uv_timer_t;
  uv_timer_init(loop_, timer_);
  timer_->data = this;
  const auto channel = MakeChannel(url_, url_.servers[0]);
  if (!channel.ok()) return channel.status();
  // So that daemons with the same URL do not all use its first server.
  reconnector_.Start(random_() % url_.servers.size());
  return absl::OkStatus();
}

void EtcdService::Stop() {
  if (timer_ == nullptr) return;
  uv_close(reinterpret_cast<uv_handle_t*>(timer_),
           [](uv_handle_t* handle) { delete reinterpret_cast<uv_timer_t*>(handle); });
  timer_ = nullptr;
  reconnector_.Stop();
  up_ = false;
  if (connection_ != nullptr) {
    connection_->calls.Abandon();
    // The connection may be on the call stack, so it is destroyed later.
    Later([old = std::shared_ptr<Connection>(std::move(connection_))] {});
  }
  completions_->Stop();
  completions_.reset();
}

void EtcdService::Flush() {
  if (up_) connection_->changes->Flush();
}

void EtcdService::SetTimer(absl::Duration after) {
  uv_timer_start(
      timer_, [](uv_timer_t* timer) { static_cast<EtcdService*>(timer->data)->OnTimer(); },
      static_cast<uint64_t>(absl::ToInt64Milliseconds(absl::Ceil(after, absl::Milliseconds(1)))),
      0);
}

void EtcdService::OnTimer() {
  if (connection_ == nullptr) return;
  if (!up_) {
    if (connection_->retry != nullptr) connection_->retry();
    return SetTimer(std::max(kRetryInterval, (clock_->Now() - connection_->began) / 8));
  }
  // A fence that is newer than a record shows the loss of that record too.
  if (std::exchange(newest_read_, 0) > fence_.revision || clock_->Now() >= renew_fence_at_) {
    renew_fence_at_ = clock_->Now() + kFenceRenewal;
    RenewFence();
  }
  ReadRevision();
  reconnector_.Expect();  // often enough for all other calls too
  SetTimer(kRevisionPoll);
}

void EtcdService::ReadRevision() {
  rpc::RangeRequest request;
  request.set_key(fence_.key);
  connection_->calls.Invoke(kRange, std::move(request),
                            [this](const grpc::Status& status, rpc::RangeResponse& response) {
                              if (status.ok())
                                listener_->OnProgress(RecordRevision(response.header().revision()));
                            });
}

void EtcdService::Up() {
  up_ = true;
  reconnector_.Healthy();
  why_down_.clear();
  renew_fence_at_ = clock_->Now() + kFenceRenewal;
  SetTimer(kRevisionPoll);
  listener_->OnRevision(RecordRevision(fence_.revision), std::exchange(has_lost_data_, false));
  listener_->OnServiceUp(absl::StrCat("etcd at ", connection_->server));
}

void EtcdService::Put(const std::string& key, const std::string& value, absl::Duration keep,
                      const OnStatus& fn, int lost_leases) {
  connection_->leases.Find(keep, [=, this](const grpc::Status& found, int64_t lease) {
    if (!found.ok()) return fn == nullptr ? void() : fn(found);
    rpc::PutRequest put;
    put.set_key(key);
    put.set_value(value);
    put.set_lease(lease);
    connection_->calls.Invoke(
        kPut, std::move(put), [=, this](const grpc::Status& status, rpc::PutResponse&) {
          if (VerdictOn(status) == Verdict::kLeaseGone && lost_leases < kMaxLostLeases) {
            connection_->leases.Forget(lease);
            return Put(key, value, keep, fn, lost_leases + 1);
          }
          if (fn != nullptr) fn(status);
        });
  });
}

void EtcdService::Break(const grpc::Status& why) {
  if (connection_ == nullptr) return;
  // The connection may be on the call stack, so it is destroyed later.
  const std::shared_ptr<Connection> old = std::move(connection_);
  Later([old] {});
  const std::string message = WhyNoConnection(why, old->server);
  const bool was_up = std::exchange(up_, false);
  old->calls.Fail(Unavailable(message));
  if (old->changes != nullptr) old->changes->Fail(Unavailable(message));
  if (old->watches != nullptr) old->watches->Fail(Unavailable(message));
  Down(message, was_up);
}

void EtcdService::Down(const std::string& why, bool was_up) {
  watched_.clear();
  event_watch_ = 0;
  listening_ = {};
  reconnector_.Ended();
  const bool known = !was_up && why == why_down_;
  why_down_ = why;
  if (!known) listener_->OnServiceDown(why);
}

void EtcdService::FailUnreachable(versioned::OnReply on_reply) {
  versioned::Reply reply = Failed(Unavailable(why_down_));
  reply.failure.maybe_applied = false;
  Later([on_reply = std::move(on_reply), reply] { on_reply(reply); });
}

}  // namespace etcd

absl::StatusOr<std::unique_ptr<versioned::RecordService>> MakeEtcdService(
    const EtcdServiceOptions& options, uv_loop_t* loop) {
  absl::StatusOr<etcd::EtcdUrl> url = etcd::ParseEtcdUrl(options.url);
  if (!url.ok()) return url.status();
  return std::make_unique<etcd::EtcdService>(*std::move(url), options, loop);
}

}  // namespace holdfast
