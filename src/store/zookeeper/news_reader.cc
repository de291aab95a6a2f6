// SPDX-License-Identifier: Apache-2.0
#include "src/store/zookeeper/news_reader.h"

#include <algorithm>

#include "src/store/zookeeper/event_publisher.h"

namespace holdfast::zookeeper {
namespace {

constexpr int32_t kMostAtOnce = 64;

// ZooKeeper's numbers come around after 2^31 of them.
int32_t Plus(int32_t number, int32_t more) {
  return static_cast<int32_t>(static_cast<uint32_t>(number) + static_cast<uint32_t>(more));
}

}  // namespace

void NewsReader::Begin(Session* session, versioned::ServiceListener* listener,
                       const struct Stat& parent) {
  Cancel();
  session_ = session;
  listener_ = listener;
  parent_ = parent;
  next_ = static_cast<int32_t>(NextSequenceNumber(parent));
  Await();
}

void NewsReader::Cancel() {
  if (waits_) session_->RemoveWatch(NextPath());
  End();
}

void NewsReader::End() {
  ++life_;
  session_ = nullptr;
  waits_ = false;
  window_ = 1;
}

OnAnswer NewsReader::Now(std::function<void(const Answer&)> fn) {
  return [this, life = life_, fn = std::move(fn)](const Answer& answer) {
    if (life == life_) fn(answer);
  };
}

void NewsReader::Read() {
  gap_ = false;
  for (int32_t i = 0; i < window_; ++i) {
    const int32_t number = Plus(next_, i);
    const bool is_last = i + 1 == window_;
    session_->Get(paths_->News(number), false, Now([this, number, is_last](const Answer& answer) {
                    OnRead(number, is_last, answer);
                  }));
  }
}

void NewsReader::OnRead(int32_t number, bool is_last, const Answer& answer) {
  if (answer.code == ZNONODE) gap_ = true;
  if (answer.code == ZOK && !gap_) {
    next_ = Plus(number, 1);
    const uint64_t life = life_;
    if (answer.data == kEventsDropped) {
      listener_->OnNewsMissed();
    } else if (!answer.data.empty()) {
      listener_->OnNews(answer.data, answer.stat.czxid);
    }
    if (life != life_) return;
  }
  if (!is_last) return;
  window_ = gap_ ? 1 : std::min(window_ * 2, kMostAtOnce);
  if (gap_) return Await();
  if (answer.code == ZOK) Read();
}

// The parent is read first: an event that it counts and that is missing afterwards was deleted.
void NewsReader::Await() {
  session_->Exists(paths_->NewsFolder(), true, Now([this](const Answer& answer) {
                     if (answer.code == ZOK) OnParent(answer.stat);
                   }));
  session_->Exists(
      NextPath(), true,
      [this, session = session_, life = life_, path = NextPath()](const Answer& answer) {
        if (life == life_) return OnAwaited(answer);
        if (!reads() || path != NextPath()) session->RemoveWatch(path);
      });
}

void NewsReader::OnParent(const struct Stat& parent) {
  if (parent.czxid != parent_.czxid) return SkipTo(parent);
  parent_ = parent;
}

void NewsReader::OnAwaited(const Answer& answer) {
  if (answer.code == ZOK) return Read();
  if (answer.code != ZNONODE) return;
  waits_ = true;
  if (next_ >= 0 && next_ < NextSequenceNumber(parent_)) SkipTo(parent_);
}

void NewsReader::SkipTo(const struct Stat& parent) {
  Begin(session_, listener_, parent);
  listener_->OnNewsMissed();
}

bool NewsReader::OnNodeChanged(const std::string& path) {
  if (session_ != nullptr && path == paths_->NewsFolder()) {
    session_->Exists(path, true, Now([this](const Answer& answer) {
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
