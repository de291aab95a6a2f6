// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <termios.h>

#include <string>
#include <vector>

namespace holdfast::cli {

// The terminal on standard input and output, in full-screen mode while this object lives. It blocks
// the signals that it handles, so it must be made before any other thread.
class Screen {
 public:
  struct Input {
    std::vector<std::string> keys;  // characters and escape sequences
    int ended_by = 0;               // a signal that asks the program to end
  };

  Screen();
  ~Screen();
  Screen(const Screen&) = delete;
  Screen& operator=(const Screen&) = delete;

  size_t width() const;
  size_t height() const;
  // Replaces the screen's content. Line number `highlighted` is shown in reverse video.
  void Draw(const std::vector<std::string>& lines, size_t highlighted) const;

  // Blocks until the screen may need to be drawn again: a key, a resize, a resume, or Wake().
  Input Wait();
  // Any thread.
  void Wake() const;

 private:
  void Enter();
  void Leave() const;

  termios original_ = {};
  int signals_ = -1;
  int wakeups_ = -1;
};

}  // namespace holdfast::cli
