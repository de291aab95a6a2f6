// SPDX-License-Identifier: Apache-2.0
#include "src/store/zookeeper/event_log.h"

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

constexpr int32_t kMaxWindow = 64;

// ZooKeeper's sequence numbers wrap at 2^31.
int32_t Plus(int32_t number, int32_t more) {
  return static_cast<int32_t>(static_cast<uint32_t>(number) + static_cast<uint32_t>(more));
}

}  // namespace

size_t EventPublisher::CostOf(size_t event_bytes) const {
  return std::max(paths_.EventPrefix().size() + kPathOverhead, event_bytes / kDataBytesPerPathByte);
}

bool EventPublisher::Attach(const std::string& event, Transaction* transaction) {
  if (paused_ || gap_ || in_flight_ > kEventBudget) {
    gap_ = true;
    return false;
  }
  in_flight_ += CostOf(event.size());
  transaction->Create(paths_.EventPrefix(), event, ZOO_EPHEMERAL_SEQUENTIAL);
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
  session_.Exists(paths_.EventFolder(), false, [this](const Answer& parent) {
    if (parent.code == ZNONODE) {
      session_.Create(paths_.EventFolder(), ZOO_PERSISTENT, nullptr);
    } else if (NextSequenceNumber(parent.stat) >= kSequenceLimit) {
      return RecreateParent();
    }
    paused_ = false;
    ReportGap();
  });
}

// Fails if another daemon publishes meanwhile. That daemon then pauses and tries the same.
void EventPublisher::RecreateParent() {
  session_.Children(paths_.EventFolder(), false, [this](const Answer& parent) {
    for (const std::string& child : parent.children)
      session_.Delete(paths_.EventFolder() + "/" + child, nullptr);
    Transaction transaction;
    transaction.Delete(paths_.EventFolder(), -1);
    transaction.Create(paths_.EventFolder(), "", ZOO_PERSISTENT);
    session_.Run(transaction, [this](const Outcome& outcome) {
      if (outcome.code == ZOK) Recover();
    });
  });
}

void EventReader::Begin(Session* session, versioned::ServiceListener* listener,
                        const struct Stat& parent) {
  Cancel();
  session_ = session;
  listener_ = listener;
  parent_ = parent;
  next_ = static_cast<int32_t>(NextSequenceNumber(parent));
  Await();
}

void EventReader::Cancel() {
  if (waits_) session_->RemoveWatch(NextPath());
  End();
}

void EventReader::End() {
  ++generation_;
  session_ = nullptr;
  waits_ = false;
  window_ = 1;
}

OnAnswer EventReader::IfCurrent(std::function<void(const Answer&)> fn) {
  return [this, generation = generation_, fn = std::move(fn)](const Answer& answer) {
    if (generation == generation_) fn(answer);
  };
}

void EventReader::Read() {
  gap_ = false;
  for (int32_t i = 0; i < window_; ++i) {
    const int32_t number = Plus(next_, i);
    const bool is_last = i + 1 == window_;
    session_->Get(paths_->News(number), false,
                  IfCurrent([this, number, is_last](const Answer& answer) {
                    OnRead(number, is_last, answer);
                  }));
  }
}

void EventReader::OnRead(int32_t number, bool is_last, const Answer& answer) {
  if (answer.code == ZNONODE) gap_ = true;
  if (answer.code == ZOK && !gap_) {
    next_ = Plus(number, 1);
    const uint64_t generation = generation_;
    if (answer.data == kEventsDropped) {
      listener_->OnNewsMissed();
    } else if (!answer.data.empty()) {
      listener_->OnNews(answer.data, answer.stat.czxid);
    }
    if (generation != generation_) return;
  }
  if (!is_last) return;
  window_ = gap_ ? 1 : std::min(window_ * 2, kMaxWindow);
  if (gap_) return Await();
  if (answer.code == ZOK) Read();
}

// The parent is read first: an event that it counts and that is missing afterwards was deleted.
void EventReader::Await() {
  session_->Exists(paths_->EventFolder(), true, IfCurrent([this](const Answer& answer) {
                     if (answer.code == ZOK) OnParent(answer.stat);
                   }));
  session_->Exists(NextPath(), true,
                   [this, session = session_, generation = generation_,
                    path = NextPath()](const Answer& answer) {
                     if (generation == generation_) return OnAwaited(answer);
                     if (!reads() || path != NextPath()) session->RemoveWatch(path);
                   });
}

void EventReader::OnParent(const struct Stat& parent) {
  if (parent.czxid != parent_.czxid) return SkipTo(parent);
  parent_ = parent;
}

void EventReader::OnAwaited(const Answer& answer) {
  if (answer.code == ZOK) return Read();
  if (answer.code != ZNONODE) return;
  waits_ = true;
  if (next_ >= 0 && next_ < NextSequenceNumber(parent_)) SkipTo(parent_);
}

void EventReader::SkipTo(const struct Stat& parent) {
  Begin(session_, listener_, parent);
  listener_->OnNewsMissed();
}

bool EventReader::OnNodeChanged(const std::string& path) {
  if (session_ != nullptr && path == paths_->EventFolder()) {
    session_->Exists(path, true, IfCurrent([this](const Answer& answer) {
                       if (answer.code == ZOK) SkipTo(answer.stat);
                     }));
    return true;
  }
  if (session_ == nullptr || path != paths_->News(next_)) return false;
  if (waits_) {
    waits_ = false;
    Read();
  }
  return true;
}

}  // namespace holdfast::zookeeper
