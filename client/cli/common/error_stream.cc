// SPDX-License-Identifier: Apache-2.0
#include "client/cli/common/error_stream.h"

#include <poll.h>
#include <signal.h>
#include <unistd.h>

#include <cerrno>
#include <condition_variable>
#include <deque>
#include <mutex>
#include <string_view>
#include <thread>
#include <utility>

namespace holdfast::cli {
namespace {

constexpr size_t kMaxWaitingLines = 256;
constexpr absl::Duration kLastFlushTimeout = absl::Seconds(5);

// Not through std::cerr, whose lock the exit would wait for.
void WriteToStderr(std::string_view text) {
  while (!text.empty()) {
    const ssize_t written = write(STDERR_FILENO, text.data(), text.size());
    if (written >= 0) {
      text.remove_prefix(written);
      continue;
    }
    if (errno != EAGAIN && errno != EINTR) return;
    pollfd fd = {.fd = STDERR_FILENO, .events = POLLOUT, .revents = 0};
    poll(&fd, 1, -1);  // the command may have made it non-blocking
  }
}

}  // namespace

struct ErrorStream::Queue {
  void Drain() {
    sigset_t all;  // with TTOU blocked, a background job's write does not stop it
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, nullptr);
    std::unique_lock lock(mutex);
    while (!lines.empty()) {
      const std::string line = std::move(lines.front());
      lines.pop_front();
      lock.unlock();
      WriteToStderr(line);
      lock.lock();
    }
    has_thread = false;
    drained.notify_all();
  }

  std::mutex mutex;
  std::condition_variable drained;
  std::deque<std::string> lines;
  bool has_thread = false;
};

ErrorStream::ErrorStream() : queue_(std::make_shared<Queue>()) {}

ErrorStream::~ErrorStream() { Flush(kLastFlushTimeout); }

void ErrorStream::Write(std::string line) {
  const std::lock_guard lock(queue_->mutex);
  if (queue_->lines.size() == kMaxWaitingLines) queue_->lines.pop_front();
  queue_->lines.push_back(std::move(line));
  if (queue_->has_thread) return;
  try {
    std::thread(&Queue::Drain, queue_).detach();
    queue_->has_thread = true;
  } catch (const std::system_error&) {
    // The job has used up the process limit. The next line tries again.
  }
}

void ErrorStream::Flush(absl::Duration timeout) {
  std::unique_lock lock(queue_->mutex);
  queue_->drained.wait_for(lock, absl::ToChronoNanoseconds(timeout),
                           [this] { return !queue_->has_thread; });
}

}  // namespace holdfast::cli
