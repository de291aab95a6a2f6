// SPDX-License-Identifier: Apache-2.0
#include "server/standard/health_service.h"

#include <utility>

#include "server/codec/decode.h"
#include "server/rpc/short_call.h"

namespace holdfast::server {

using grpc::health::v1::HealthCheckRequest;
using grpc::health::v1::HealthCheckResponse;

namespace {

grpc::ByteBuffer EncodeStatus(HealthService::Status status) {
  HealthCheckResponse response;
  response.set_status(status);
  return Encode(response);
}

}  // namespace

// Whoever watches gets the latest status when he has read the one before. All under the service's
// lock.
class HealthWatch final : public CallOver<WriterTransport> {
 public:
  HealthWatch(HealthService* health, std::unique_ptr<WriterTransport> call, std::string service)
      : CallOver(std::move(call)), health_(health), service_(std::move(service)) {}

  void Proceed() {
    if (writing_ || finished_) return;
    if (cancelled_ || health_->ended_) {
      finished_ = true;
      Finish(cancelled_
                 ? grpc::Status::CANCELLED
                 : grpc::Status(grpc::StatusCode::UNAVAILABLE, "the daemon is shutting down"));
      return;
    }
    const HealthService::Status now = health_->StatusOf(service_);
    if (told_ == now) return;
    told_ = now;
    writing_ = true;
    StartWrite(EncodeStatus(now));
  }

 private:
  void OnWriteDone(bool ok) override {
    const std::lock_guard<std::mutex> lock(health_->mutex_);
    writing_ = false;
    if (!ok) cancelled_ = true;
    Proceed();
  }
  void OnCancel() override {
    const std::lock_guard<std::mutex> lock(health_->mutex_);
    cancelled_ = true;
    Proceed();
  }
  void OnDone() override {
    {
      const std::lock_guard<std::mutex> lock(health_->mutex_);
      health_->watches_.erase(this);
    }
    delete this;
  }

  HealthService* const health_;
  const std::string service_;
  HealthService::Status told_ = HealthCheckResponse::UNKNOWN;
  bool writing_ = false;
  bool cancelled_ = false;
  bool finished_ = false;
};

void HealthService::Serve(grpc::ServerCompletionQueue* queue) {
  ServeUnary(queue, &HealthMethods::RequestCheck, [this](auto call) { Check(std::move(call)); });
  ServeWriter(queue, &HealthMethods::RequestWatch, [this](auto call) {
    HealthCheckRequest request;
    std::string service = Decode(call->request, request).ok() ? request.service() : "?";
    auto* const watch = new HealthWatch(this, std::move(call), std::move(service));
    const std::lock_guard<std::mutex> lock(mutex_);
    watches_.insert(watch);
    watch->Proceed();
  });
}

void HealthService::Check(std::unique_ptr<UnaryTransport> call) {
  HealthCheckRequest request;
  const absl::Status read = Decode(call->request, request);
  Status status = HealthCheckResponse::UNKNOWN;
  if (read.ok()) {
    const std::lock_guard<std::mutex> lock(mutex_);
    status = StatusOf(request.service());
  }
  if (!read.ok()) {
    ShortCall::Fail(std::move(call),
                    {grpc::StatusCode::INVALID_ARGUMENT, std::string(read.message())});
  } else if (status == HealthCheckResponse::SERVICE_UNKNOWN) {
    ShortCall::Fail(std::move(call), {grpc::StatusCode::NOT_FOUND, "unknown service"});
  } else {
    ShortCall::Answer(std::move(call), EncodeStatus(status));
  }
}

HealthService::Status HealthService::StatusOf(const std::string& service) const {
  const auto it = serving_.find(service);
  if (it == serving_.end()) return HealthCheckResponse::SERVICE_UNKNOWN;
  return it->second && !draining_ ? HealthCheckResponse::SERVING : HealthCheckResponse::NOT_SERVING;
}

void HealthService::TellWatches() {
  for (HealthWatch* const watch : watches_) watch->Proceed();
}

void HealthService::SetServing(const std::string& service, bool serving) {
  const std::lock_guard<std::mutex> lock(mutex_);
  serving_[service] = serving;
  TellWatches();
}

void HealthService::SetDraining() {
  const std::lock_guard<std::mutex> lock(mutex_);
  draining_ = true;
  TellWatches();
}

void HealthService::EndWatches() {
  const std::lock_guard<std::mutex> lock(mutex_);
  ended_ = true;
  TellWatches();
}

}  // namespace holdfast::server
