// SPDX-License-Identifier: Apache-2.0
//
// Reads news in their order. ZooKeeper numbers them one by one, so the next one's name is known
// before it is there, and nobody has to list them.
//
// Threading: as the session's.
#pragma once

#include <cstdint>
#include <string>

#include "src/store/versioned/record_service.h"
#include "src/store/zookeeper/paths.h"
#include "src/store/zookeeper/session.h"

namespace holdfast::zookeeper {

class NewsReader {
 public:
  // `paths` outlives it.
  explicit NewsReader(const Paths* paths) : paths_(paths) {}

  // Reports the events published after their parent node was in this state.
  void Begin(Session* session, versioned::ServiceListener* listener, const struct Stat& parent);
  void Cancel();
  // As Cancel(), when the session is gone.
  void End();
  bool reads() const { return session_ != nullptr; }

  // Whether that was for it.
  bool OnNodeChanged(const std::string& path);

 private:
  void Read();
  void OnRead(int32_t number, bool is_last, const Answer& answer);
  void Await();
  void OnParent(const struct Stat& parent);
  void OnAwaited(const Answer& answer);
  void SkipTo(const struct Stat& parent);
  std::string NextPath() const { return paths_->News(next_); }
  // Calls `fn` unless it ended or began anew meanwhile.
  OnAnswer Now(std::function<void(const Answer&)> fn);

  const Paths* const paths_;
  Session* session_ = nullptr;  // null: reads nothing
  versioned::ServiceListener* listener_ = nullptr;
  uint64_t life_ = 0;
  int32_t next_ = 0;
  struct Stat parent_ = {};  // as last read
  int32_t window_ = 1;       // so many are asked for at once
  bool gap_ = false;         // one of these was not there
  bool waits_ = false;       // for the next one's event
};

}  // namespace holdfast::zookeeper
