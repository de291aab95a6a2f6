// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/requests/responder.h"

#include "absl/strings/str_cat.h"
#include "src/store/redis/failover/reclaim_progress.h"

namespace holdfast::redis {
namespace {

constexpr absl::Duration kRefusalLogInterval = absl::Seconds(10);

}  // namespace

Responder::Responder(size_t acked_replicas, Connection* connection, const Clock& clock,
                     LogFunction log, OnInternalResult on_internal_result,
                     std::function<void()> on_first_grant)
    : clock_(clock),
      log_(std::move(log)),
      on_internal_result_(std::move(on_internal_result)),
      on_first_grant_(std::move(on_first_grant)),
      acknowledgements_(acked_replicas, connection, clock, log_,
                        [this](uint64_t id, Result result) { Deliver(id, std::move(result)); }) {}

void Responder::Respond(uint64_t id, Result&& result) {
  // A response that cannot be decoded is a bug, or another program has written into the data.
  const auto* failure = std::get_if<StoreFailure>(&result);
  if (failure != nullptr && failure->kind == StoreFailureKind::kOther && failure->maybe_applied) {
    log_(LogLevel::kError, failure->message);
  }
  const bool internal = id == kFeedRequestId || id == kFeedListingId || id >= kFirstRepeatId;
  if (internal && on_internal_result_(id, result)) return;
  if (!has_granted_ && std::holds_alternative<Granted>(result)) {
    has_granted_ = true;
    on_first_grant_();
  }
  if (!acknowledgements_.Hold(id, result)) Deliver(id, std::move(result));
}

void Responder::RespondUnreachable(uint64_t id, bool maybe_applied) {
  Respond(id, StoreFailure{StoreFailureKind::kUnreachable, maybe_applied, unreachable_reason_});
}

void Responder::Emit(StoreEvent event) {
  if (listener_ != nullptr) listener_->OnStoreEvent(std::move(event));
}

void Responder::Deliver(uint64_t id, Result&& result) {
  if (const auto* failure = std::get_if<StoreFailure>(&result)) LogRefusal(*failure);
  if (listener_ != nullptr) listener_->OnStoreReply({id, std::move(result)});
}

void Responder::LogRefusal(const StoreFailure& failure) {
  const bool refuses =
      failure.kind == StoreFailureKind::kRefused || failure.kind == StoreFailureKind::kOutOfMemory;
  if (!refuses || clock_.Now() - refusal_logged_ < kRefusalLogInterval) return;
  refusal_logged_ = clock_.Now();
  log_(LogLevel::kWarn, absl::StrCat("the server refuses requests: ", failure.message));
}

}  // namespace holdfast::redis
