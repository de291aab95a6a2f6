// SPDX-License-Identifier: Apache-2.0
#include "client/cli/top/screen.h"

#include <poll.h>
#include <sys/eventfd.h>
#include <sys/ioctl.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <csignal>
#include <iostream>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"

namespace holdfast::cli {
namespace {

// The alternate screen, without a cursor and without line wrapping.
constexpr char kEnterFullScreen[] = "\033[?1049h\033[?25l\033[?7l";
constexpr char kLeaveFullScreen[] = "\033[?7h\033[?25h\033[?1049l";

winsize WindowSize() {
  winsize size = {};
  if (ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) == 0 && size.ws_col > 0) return size;
  size.ws_row = 24;
  size.ws_col = 80;
  return size;
}

std::vector<std::string> SplitKeys(absl::string_view bytes) {
  std::vector<std::string> keys;
  while (!bytes.empty()) {
    size_t length = 1;
    if (absl::StartsWith(bytes, "\033[") || absl::StartsWith(bytes, "\033O")) {
      length = std::min(bytes.find_first_not_of("0123456789;", 2), bytes.size() - 1) + 1;
    }
    keys.emplace_back(bytes.substr(0, length));
    bytes.remove_prefix(length);
  }
  return keys;
}

}  // namespace

Screen::Screen() : wakeups_(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) {
  sigset_t handled;
  sigemptyset(&handled);
  for (const int signal : {SIGINT, SIGTERM, SIGHUP, SIGQUIT, SIGTSTP, SIGWINCH}) {
    sigaddset(&handled, signal);
  }
  pthread_sigmask(SIG_BLOCK, &handled, nullptr);
  signals_ = signalfd(-1, &handled, SFD_CLOEXEC | SFD_NONBLOCK);
  Enter();
}

Screen::~Screen() {
  Leave();
  close(signals_);
  close(wakeups_);
}

void Screen::Enter() {
  tcgetattr(STDIN_FILENO, &original_);
  termios raw = original_;
  raw.c_lflag &= ~tcflag_t{ICANON | ECHO};
  raw.c_cc[VMIN] = 1;
  raw.c_cc[VTIME] = 0;
  tcsetattr(STDIN_FILENO, TCSANOW, &raw);
  std::cout << kEnterFullScreen << std::flush;
}

void Screen::Leave() const {
  std::cout << kLeaveFullScreen << std::flush;
  tcsetattr(STDIN_FILENO, TCSANOW, &original_);
}

size_t Screen::width() const { return WindowSize().ws_col; }
size_t Screen::height() const { return WindowSize().ws_row; }

void Screen::Draw(const std::vector<std::string>& lines, size_t highlighted) const {
  std::string frame;
  for (size_t i = 0; i < lines.size(); ++i) {
    absl::StrAppend(&frame, "\033[", i + 1, "H", i == highlighted ? "\033[7m" : "", lines[i],
                    i == highlighted ? "\033[m" : "");
  }
  std::cout << frame << std::flush;
}

void Screen::Wake() const { eventfd_write(wakeups_, 1); }

Screen::Input Screen::Wait() {
  std::array<pollfd, 3> sources = {
      {{STDIN_FILENO, POLLIN, 0}, {signals_, POLLIN, 0}, {wakeups_, POLLIN, 0}}};
  poll(sources.data(), sources.size(), -1);
  eventfd_t wakeups = 0;
  eventfd_read(wakeups_, &wakeups);
  Input input;
  if (sources[0].revents != 0) {
    std::array<char, 1024> bytes{};
    const ssize_t size = read(STDIN_FILENO, bytes.data(), bytes.size());
    if (size <= 0) return {{}, SIGHUP};
    input.keys = SplitKeys({bytes.data(), static_cast<size_t>(size)});
  }
  for (signalfd_siginfo signal = {}; read(signals_, &signal, sizeof signal) > 0;) {
    if (signal.ssi_signo == SIGTSTP) {
      Leave();
      raise(SIGSTOP);
      Enter();
    } else if (signal.ssi_signo != SIGWINCH) {
      input.ended_by = static_cast<int>(signal.ssi_signo);
    }
  }
  return input;
}

}  // namespace holdfast::cli
