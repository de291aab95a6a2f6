// SPDX-License-Identifier: Apache-2.0
#include "server/loop/write_probe.h"

#include <utility>

#include "server/process/log.h"
#include "src/base/limits.h"

namespace holdfast::server {
namespace {

constexpr absl::Duration kProbeInterval = absl::Seconds(1);
// Below the ids that the engine marks and that stores keep for themselves, and above any count.
constexpr uint64_t kProbeRequest = (uint64_t{1} << 62) - 1;

}  // namespace

WriteProbe::WriteProbe(uv_loop_t* loop, Store* store, std::string id)
    : store_(*store), id_(std::move(id)), timer_(loop, [this] { Probe(); }) {}

bool WriteProbe::Judge(const StoreReply& reply) {
  const bool own = reply.id == kProbeRequest;
  if (own) in_flight_ = false;
  const auto* const failure = std::get_if<StoreFailure>(&reply.result);
  if (failure != nullptr && (failure->kind == StoreFailureKind::kRefused ||
                             failure->kind == StoreFailureKind::kOutOfMemory)) {
    if (own && suspicious_) SetRefusing(failure);
    suspicious_ = true;
    if (!timer_.active()) timer_.Start(kProbeInterval);
  } else if (own || std::holds_alternative<Granted>(reply.result)) {
    suspicious_ = false;
    timer_.Stop();
    SetRefusing(nullptr);
  }
  return own;
}

void WriteProbe::Probe() {
  if (std::exchange(in_flight_, true)) return;
  AcquireOp op;
  op.hold.name = {"default", "holdfast-health"};
  op.hold.owner = op.hold.hold_id = id_;
  op.lease = limits::kMinLease;  // left to expire
  op.untold = true;
  store_.Submit({kProbeRequest, std::move(op)});
}

void WriteProbe::SetRefusing(const StoreFailure* failure) {
  if (refusing_ == (failure != nullptr)) return;
  refusing_ = !refusing_;
  if (failure == nullptr) return LogInfo("the store no longer refuses grants");
  LogError("the store refuses all grants; health is NOT_SERVING", {{"detail", failure->message}});
}

}  // namespace holdfast::server
