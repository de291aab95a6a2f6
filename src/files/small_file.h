// SPDX-License-Identifier: Apache-2.0
//
// Reads a file that a user has named: a configuration, a certificate or a secret. A wrong path,
// such as a device, a log or an unused named pipe, is refused quickly.
#pragma once

#include <fcntl.h>
#include <poll.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstring>
#include <string>

#include "absl/cleanup/cleanup.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"

namespace holdfast {

inline constexpr size_t kMaxSmallFileBytes = size_t{4} << 20;

// The whole contents. `max_bytes` is a multiple of 1 KiB. A pipe works, as in `<(command)`. Errors
// are OUT_OF_RANGE if the file is too large, DEADLINE_EXCEEDED for a pipe that stays silent, or the
// code of the errno. Their message has only the cause, without the path or the contents.
inline absl::StatusOr<std::string> ReadSmallFile(const std::string& path,
                                                 size_t max_bytes = kMaxSmallFileBytes) {
  constexpr int kWriterTimeoutMs = 2'000;
  constexpr int kDataTimeoutMs = 60'000;  // the writer may be asking a secret manager
  const auto last_error = [] {
    return absl::Status(absl::ErrnoToStatusCode(errno), strerror(errno));
  };
  const int file = open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NOCTTY | O_NONBLOCK);
  if (file < 0) return last_error();
  const absl::Cleanup close_file = [file] { close(file); };
  std::string text;
  std::array<char, 16384> buffer{};
  for (bool timed_out = false; text.size() <= max_bytes;) {
    const ssize_t count = read(file, buffer.data(), buffer.size());
    if (count > 0) {
      text.append(buffer.data(), static_cast<size_t>(count));
      continue;
    }
    if (count < 0 && errno != EAGAIN && errno != EINTR) return last_error();
    // A named pipe that has never had a writer reads as empty, but is not ready.
    if (count == 0 && timed_out)
      return absl::DeadlineExceededError("it is a pipe without a writer");
    pollfd ready = {.fd = file, .events = POLLIN, .revents = 0};
    const int events = poll(&ready, 1, count == 0 ? kWriterTimeoutMs : kDataTimeoutMs);
    if (count < 0 && events == 0)
      return absl::DeadlineExceededError("it gave no data for a minute");
    timed_out = events == 0;
    if (count != 0 || events <= 0) continue;
    // The end, unless a first writer has come since the read.
    const ssize_t more = read(file, buffer.data(), buffer.size());
    if (more == 0) return text;
    if (more > 0) text.append(buffer.data(), static_cast<size_t>(more));
  }
  const size_t kib = max_bytes >> 10;
  const bool whole_mib = kib % 1024 == 0;
  return absl::OutOfRangeError(
      absl::StrCat("it is larger than ", whole_mib ? kib >> 10 : kib, whole_mib ? " MiB" : " KiB"));
}

}  // namespace holdfast
