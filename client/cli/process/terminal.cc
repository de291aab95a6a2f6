// SPDX-License-Identifier: Apache-2.0
#include "client/cli/process/terminal.h"

#include <unistd.h>

namespace holdfast::cli {

bool OwnsTerminal() { return TerminalBelongsTo(getpgrp()); }

bool TerminalBelongsTo(pid_t group) {
  return isatty(STDIN_FILENO) == 1 && tcgetpgrp(STDIN_FILENO) == group;
}

void LendTerminal(pid_t group) { tcsetpgrp(STDIN_FILENO, group); }

void TakeTerminalBack() { tcsetpgrp(STDIN_FILENO, getpgrp()); }

}  // namespace holdfast::cli
