// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/net/login.h"

#include <fstream>
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"

namespace holdfast::redis {
namespace {

constexpr size_t kMostBytes = 4096;

absl::Status Read(const std::string& path, std::string* to) {
  if (path.empty()) return absl::OkStatus();
  std::ifstream file(path, std::ios::binary);
  std::string text(kMostBytes + 1, '\0');
  file.read(text.data(), static_cast<std::streamsize>(text.size()));
  const auto size = static_cast<size_t>(file.gcount());
  if (file.is_open() && !file.bad() && size == 0) {
    return absl::InvalidArgumentError(absl::StrCat(path, " is empty"));
  }
  if (file.bad() || size == 0) return absl::NotFoundError(absl::StrCat("cannot read ", path));
  if (size > kMostBytes) return absl::InvalidArgumentError(absl::StrCat(path, " is too long"));
  absl::string_view line = absl::string_view(text).substr(0, size);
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
