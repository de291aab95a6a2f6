// SPDX-License-Identifier: Apache-2.0
//
// A socket that belongs to somebody else, who closes it when he likes: its number may be another
// file's by the time that we want something of it.
#pragma once

#include <cstdint>
#include <functional>

namespace holdfast::server {

class KnownSocket {
 public:
  // While it is certainly open.
  explicit KnownSocket(int file);

  int file() const { return file_; }
  // Whether the file is still that socket. Any thread.
  bool IsOpen() const;
  // Calls it with a copy of the file, which is that socket however long it takes, and answers what
  // it does. False: the socket is gone. Any thread.
  bool IfThere(const std::function<bool(int copy)>& use) const;

 private:
  int file_;
  uint64_t cookie_;  // the kernel's name for it
};

}  // namespace holdfast::server
