// SPDX-License-Identifier: Apache-2.0
#include "client/cli/process/background_task.h"

#include <poll.h>

#include <iterator>
#include <utility>

namespace holdfast::cli {

BackgroundTask::BackgroundTask(std::function<void(const std::stop_token&)> work)
    : thread_([this, work = std::move(work)](const std::stop_token& stop) {
        work(stop);
        done_ = true;
        wake_.Wake();
      }) {}

int BackgroundTask::Wait(Signals* signals, BootTime deadline) {
  while (!done_ && MachineClock().Now() < deadline) {
    if (signals == nullptr) {
      wake_.WaitUntil(deadline);
      continue;
    }
    wake_.Arm(deadline);
    pollfd fds[] = {{.fd = signals->suspend_fd(), .events = POLLIN, .revents = 0},
                    {.fd = signals->fd(), .events = POLLIN, .revents = 0},
                    {.fd = wake_.timer_fd(), .events = POLLIN, .revents = 0},
                    {.fd = wake_.wake_fd(), .events = POLLIN, .revents = 0}};
    poll(fds, std::size(fds), -1);
    if (fds[0].revents != 0) Signals::Suspend();
    wake_.Drain();
    while (const std::optional<ReceivedSignal> signal = signals->Take()) {
      if (!signal->ignored) return signal->number;
    }
  }
  return 0;
}

}  // namespace holdfast::cli
