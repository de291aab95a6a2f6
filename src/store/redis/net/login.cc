// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/net/login.h"

#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "src/files/small_file.h"

namespace holdfast::redis {
namespace {

constexpr size_t kMostBytes = 4096;

absl::Status Read(const std::string& path, std::string* to) {
  if (path.empty()) return absl::OkStatus();
  const absl::StatusOr<std::string> text = ReadSmallFile(path, kMostBytes);
  if (absl::IsOutOfRange(text.status())) {
    return absl::InvalidArgumentError(absl::StrCat(path, " is too long"));
  }
  if (!text.ok()) {
    return absl::NotFoundError(absl::StrCat("cannot read ", path, ": ", text.status().message()));
  }
  if (text->empty()) return absl::InvalidArgumentError(absl::StrCat(path, " is empty"));
  absl::string_view line = *text;
  absl::ConsumeSuffix(&line, "\n");
  absl::ConsumeSuffix(&line, "\r");
  *to = std::string(line);
  return absl::OkStatus();
}

}  // namespace

absl::Status ReadLogin(RedisUrl* url) {
  absl::Status status = Read(url->user_file, &url->user);
  return status.ok() ? Read(url->password_file, &url->password) : status;
}

}  // namespace holdfast::redis
