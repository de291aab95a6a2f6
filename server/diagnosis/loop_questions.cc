// SPDX-License-Identifier: Apache-2.0
#include "server/diagnosis/loop_questions.h"

#include <memory>
#include <utility>
#include <variant>

namespace holdfast::server {
namespace {

constexpr absl::Duration kLoopAnswerTimeout = absl::Seconds(4);

class InspectionSink final : public EventSink {
 public:
  bool Deliver(absl::Span<engine::Event> events) override {
    auto* const reply = std::get_if<engine::Reply>(&events.front().body);
    if (reply == nullptr) return true;
    if (auto* const answer = std::get_if<engine::InspectAnswer>(&reply->result)) {
      result_.set_value(std::move(*answer));
    } else {
      result_.set_value(std::get<absl::Status>(reply->result));
    }
    return false;
  }

  LoopQuestions::Inspection future() { return result_.get_future(); }
  void Refuse() { result_.set_value(absl::ResourceExhaustedError("the daemon is overloaded")); }

 private:
  std::promise<absl::StatusOr<engine::InspectAnswer>> result_;
};

}  // namespace

LoopQuestions::LoopQuestions(EngineLoop* loop, const Clock* clock)
    : loop_(*loop), clock_(*clock), deadline_(clock->Now() + kLoopAnswerTimeout) {}

std::optional<LoopSnapshot> LoopQuestions::Snapshot() const {
  const auto result = std::make_shared<std::promise<LoopSnapshot>>();
  std::future<LoopSnapshot> snapshot = result->get_future();
  loop_.Snapshot([result](LoopSnapshot taken) { result->set_value(std::move(taken)); });
  if (!IsReadyInTime(snapshot)) return std::nullopt;
  return snapshot.get();
}

LoopQuestions::Inspection LoopQuestions::Inspect(const KeyName& name) const {
  const auto sink = std::make_shared<InspectionSink>();
  Inspection inspection = sink->future();
  engine::Inspect command{.head = {}, .name = name, .history = true};
  const uint64_t channel = loop_.NewChannel();
  command.head.reply_to.channel = channel;
  command.head.received = clock_.Now();
  if (!loop_.Post({channel, sink, {std::move(command)}})) sink->Refuse();
  return inspection;
}

LoopQuestions::FleetQuestion LoopQuestions::Fleet(bool with_activity) const {
  const auto result = std::make_shared<std::promise<absl::StatusOr<FleetReport>>>();
  FleetQuestion question = result->get_future();
  loop_.ReportFleet(with_activity, [result](auto report) { result->set_value(std::move(report)); });
  return question;
}

LoopQuestions::HandoverQuestion LoopQuestions::Handovers() const {
  const auto result =
      std::make_shared<std::promise<absl::StatusOr<std::vector<EngineLoop::Handover>>>>();
  HandoverQuestion question = result->get_future();
  loop_.ReportHandovers([result](auto open) { result->set_value(std::move(open)); });
  return question;
}

}  // namespace holdfast::server
