// SPDX-License-Identifier: Apache-2.0
#include "src/store/zookeeper/event_publisher.h"

#include <algorithm>
#include <utility>

namespace holdfast::zookeeper {
namespace {

// Applies to stored nodes and again to those in flight: each may have 128 KiB of paths or 2 MiB of
// data, about 2,700 events under the default root. jute.maxbuffer defaults to 1 MiB.
constexpr size_t kEventBudget = size_t{128} << 10;
constexpr size_t kDataBytesPerPathByte = 16;
constexpr size_t kPathOverhead = 32;
constexpr absl::Duration kEventRetention = absl::Seconds(30);
constexpr size_t kDeletesPerTransaction = 64;
constexpr int32_t kSequenceLimit = 1 << 30;

}  // namespace

size_t EventPublisher::CostOf(size_t event_bytes) const {
  return std::max(paths_.NextNews().size() + kPathOverhead, event_bytes / kDataBytesPerPathByte);
}

bool EventPublisher::Attach(const std::string& event, Transaction* transaction) {
  if (paused_ || gap_ || in_flight_ > kEventBudget) {
    gap_ = true;
    return false;
  }
  in_flight_ += CostOf(event.size());
  transaction->Create(paths_.NextNews(), event, ZOO_EPHEMERAL_SEQUENTIAL);
  return true;
}

bool EventPublisher::Complete(size_t event_bytes, size_t step, const Outcome& outcome) {
  const size_t cost = CostOf(event_bytes);
  in_flight_ -= cost;
  if (outcome.code != ZOK && outcome.failed_step == step) {
    paused_ = gap_ = true;
    return false;
  }
  if (outcome.code == ZOK) {
    nodes_.push_back({outcome.created, cost, clock_.Now()});
    stored_ += cost;
    if (stored_ > kEventBudget) Trim();
    const int32_t number = Paths::NumberOfNews(outcome.created).value_or(-1);
    if ((number < 0 || number >= kSequenceLimit) && !std::exchange(paused_, true)) Recover();
  }
  ReportGap();
  return true;
}

void EventPublisher::Maintain() {
  Trim();
  if (paused_) Recover();
}

void EventPublisher::Trim() {
  const BootTime now = clock_.Now();
  const auto expired = [&] {
    return !nodes_.empty() && now - nodes_.front().created > kEventRetention;
  };
  while (stored_ > kEventBudget || expired()) {
    Transaction deletes;
    // Going somewhat below the budget lets deletes share transactions.
    while (deletes.steps.size() < kDeletesPerTransaction &&
           (stored_ > kEventBudget * 7 / 8 || expired())) {
      stored_ -= nodes_.front().cost;
      deletes.Delete(std::move(nodes_.front().path), -1);
      nodes_.pop_front();
    }
    session_.Run(deletes, [this, deletes](const Outcome& outcome) {
      if (outcome.code != ZNONODE) return;
      for (const Transaction::Step& step : deletes.steps) session_.Delete(step.path, nullptr);
    });
  }
}

void EventPublisher::ReportGap() {
  if (!gap_ || paused_ || in_flight_ > kEventBudget / 2) return;
  gap_ = false;
  const std::string event = kEventsDropped;
  Transaction transaction;
  Attach(event, &transaction);
  session_.Run(transaction, [this, bytes = event.size()](const Outcome& outcome) {
    Complete(bytes, 0, outcome);
  });
}

void EventPublisher::Recover() {
  session_.Exists(paths_.NewsFolder(), false, [this](const Answer& parent) {
    if (parent.code == ZNONODE) {
      session_.Create(paths_.NewsFolder(), ZOO_PERSISTENT, nullptr);
    } else if (NextSequenceNumber(parent.stat) >= kSequenceLimit) {
      return RecreateParent();
    }
    paused_ = false;
    ReportGap();
  });
}

// Fails if another daemon publishes meanwhile. That daemon then pauses and tries the same.
void EventPublisher::RecreateParent() {
  session_.Children(paths_.NewsFolder(), false, [this](const Answer& parent) {
    for (const std::string& child : parent.children)
      session_.Delete(paths_.NewsFolder() + "/" + child, nullptr);
    Transaction transaction;
    transaction.Delete(paths_.NewsFolder(), -1);
    transaction.Create(paths_.NewsFolder(), "", ZOO_PERSISTENT);
    session_.Run(transaction, [this](const Outcome& outcome) {
      if (outcome.code == ZOK) Recover();
    });
  });
}

}  // namespace holdfast::zookeeper
