// SPDX-License-Identifier: Apache-2.0
#include "server/loop/write_probe.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "server/process/log.h"
#include "src/base/limits.h"

namespace holdfast::server {
namespace {

constexpr absl::Duration kProbeInterval = absl::Seconds(1);
// Below the ids that the engine marks and that stores keep for themselves, and above any count.
constexpr uint64_t kProbeRequest = (uint64_t{1} << 62) - 1;

}  // namespace

WriteProbe::WriteProbe(uv_loop_t* loop, Store* store, std::string id, bool from_start)
    : store_(*store),
      id_(std::move(id)),
      timer_(loop, [this] { Probe(); }),
      awaits_first_grant_(from_start),
      suspicious_(from_start) {}

void WriteProbe::OnStoreUp() {
  if (suspicious_) timer_.Start(absl::ZeroDuration());
}

bool WriteProbe::Judge(const StoreReply& reply) {
  const bool own = reply.id == kProbeRequest;
  if (own) in_flight_ = false;
  const auto* const failure = std::get_if<StoreFailure>(&reply.result);
  if (failure != nullptr && (failure->kind == StoreFailureKind::kRefused ||
                             failure->kind == StoreFailureKind::kOutOfMemory)) {
    if (own && suspicious_) SetRefusing(failure);
    suspicious_ = true;
  } else if (std::holds_alternative<Granted>(reply.result)) {
    suspicious_ = awaits_first_grant_ = false;
    SetRefusing(nullptr);
  } else if (own && (failure == nullptr || failure->kind != StoreFailureKind::kUnreachable)) {
    suspicious_ = awaits_first_grant_;
    SetRefusing(nullptr);
  }
  if (!suspicious_) {
    timer_.Stop();
  } else if (!timer_.active()) {
    timer_.Start(kProbeInterval);
  }
  return own;
}

void WriteProbe::Probe() {
  if (std::exchange(in_flight_, true)) return;
  AcquireOp op;
  // A key for each daemon: a busy key would pass for a store that accepts writes.
  op.hold.name = {"default", absl::StrCat("holdfast-health-", id_)};
  op.hold.owner = op.hold.hold_id = id_;
  op.lease = limits::kMinLease;  // left to expire
  op.attempt()->silent = true;
  store_.Submit({kProbeRequest, std::move(op)});
}

void WriteProbe::SetRefusing(const StoreFailure* failure) {
  refusal_ = failure == nullptr ? "" : failure->message;
  if (refusing_ == (failure != nullptr)) return;
  refusing_ = !refusing_;
  if (failure == nullptr) return LogInfo("the store no longer refuses grants");
  LogError("the store refuses all grants; health is NOT_SERVING", {{"detail", failure->message}});
}

}  // namespace holdfast::server
