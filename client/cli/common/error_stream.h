// SPDX-License-Identifier: Apache-2.0
//
// Standard error for a process that must not block on it, as behind a pager, a stalled log
// collector or Ctrl-S. A thread does the writing. Thread-safe.
#pragma once

#include <memory>
#include <string>

#include "absl/time/time.h"

namespace holdfast::cli {

class ErrorStream {
 public:
  ErrorStream();
  // Gives the reader a few seconds to take what is left.
  ~ErrorStream();
  ErrorStream(const ErrorStream&) = delete;
  ErrorStream& operator=(const ErrorStream&) = delete;

  // Never blocks. If too many lines are waiting, the oldest is dropped.
  void Write(std::string line);
  void Flush(absl::Duration timeout);

 private:
  struct Queue;
  const std::shared_ptr<Queue> queue_;  // shared with the thread, which may never return
};

}  // namespace holdfast::cli
