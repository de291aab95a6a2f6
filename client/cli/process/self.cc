// SPDX-License-Identifier: Apache-2.0
#include "client/cli/process/self.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/prctl.h>
#include <unistd.h>

#include <cstring>

#include "client/cli/process/descendants.h"

namespace holdfast::cli {

void ReserveStandardDescriptors() {
  for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; ++fd) {
    if (fcntl(fd, F_GETFD) < 0) open("/dev/null", O_RDWR | O_CLOEXEC);
  }
}

void BecomeHelper(const char* name) {
  sigset_t all;
  sigfillset(&all);
  pthread_sigmask(SIG_SETMASK, &all, nullptr);
  prctl(PR_SET_NAME, name);
  const Process self = OwnProcess();
  if (self.arguments_end <= self.arguments_begin) return;
  // NOLINTNEXTLINE(performance-no-int-to-ptr): the kernel reports the address as a number
  strncpy(reinterpret_cast<char*>(self.arguments_begin), name,
          self.arguments_end - self.arguments_begin - 1);
}

}  // namespace holdfast::cli
