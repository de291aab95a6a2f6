// SPDX-License-Identifier: Apache-2.0
#include "server/admin/blocking_call.h"

#include <chrono>
#include <future>
#include <memory>

namespace holdfast::server {
namespace {

constexpr std::chrono::seconds kEngineTimeout{5};
// All of the console's commands together take turns with each gRPC connection.
constexpr uint64_t kConsoleLane = ~uint64_t{0};

class PromiseSink final : public EventSink {
 public:
  explicit PromiseSink(AuditResult audit) : audit_(std::move(audit)) {}

  bool Deliver(absl::Span<engine::Event> events) override {
    if (auto* reply = std::get_if<engine::Reply>(&events[0].body)) {
      if (audit_) audit_(reply->result);
      result_.set_value(std::move(reply->result));
    } else if (const auto* end = std::get_if<engine::EndStream>(&events[0].body)) {
      result_.set_value(end->status);
    } else {
      return true;
    }
    return false;
  }

  std::future<EngineResult> result() { return result_.get_future(); }

 private:
  const AuditResult audit_;
  std::promise<EngineResult> result_;
};

}  // namespace

engine::CommandHead HeadFor(const Front& front, const ConsoleUser& user) {
  return {{front.loop->NewChannel(), 1},
          user.principal.name,
          front.clock->Now(),
          kConsoleLane,
          user.principal.credential};
}

EngineResult AwaitEngine(const Front& front, uint64_t channel, engine::Command command,
                         AuditResult audit) {
  const auto sink = std::make_shared<PromiseSink>(std::move(audit));
  std::future<EngineResult> result = sink->result();
  if (!front.loop->Post({channel, sink, {std::move(command)}, kConsoleLane})) return QueueFull();
  if (result.wait_for(kEngineTimeout) == std::future_status::ready) return result.get();
  return absl::UnavailableError(
      "the store did not respond in time; the request may still take effect");
}

}  // namespace holdfast::server
