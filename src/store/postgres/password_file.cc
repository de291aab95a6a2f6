// SPDX-License-Identifier: Apache-2.0
#include "src/store/postgres/password_file.h"

#include <sys/stat.h>

#include <algorithm>
#include <array>
#include <memory>

#include "absl/strings/match.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "src/store/url.h"

namespace holdfast::postgres {
namespace {

// Empty if libpq would ignore the file.
std::string ReadPasswordFile(PGconn* connection) {
  const std::unique_ptr<PQconninfoOption, decltype(&PQconninfoFree)> all(PQconninfo(connection),
                                                                         PQconninfoFree);
  for (const PQconninfoOption* one = all.get(); one != nullptr && one->keyword != nullptr; ++one) {
    if (absl::string_view(one->keyword) != "passfile" || one->val == nullptr) continue;
    struct stat file = {};
    if (stat(one->val, &file) != 0 || !S_ISREG(file.st_mode)) break;
    if ((file.st_mode & (S_IRWXG | S_IRWXO)) != 0) break;
    if (const auto read = ReadUrlFile("passfile", one->val); read.ok()) return read->text;
  }
  return "";
}

// Removes the text up to the next colon from `line`, and returns it without its escapes.
std::string TakeField(absl::string_view& line) {
  std::string field;
  while (!line.empty() && !absl::ConsumePrefix(&line, ":")) {
    if (line.size() > 1) absl::ConsumePrefix(&line, "\\");
    field += line.front();
    line.remove_prefix(1);
  }
  return field;
}

// The last field of the first line that begins with `wanted`.
std::string FindPassword(absl::string_view file, const std::array<const char*, 4>& wanted) {
  for (absl::string_view line : absl::StrSplit(file, '\n')) {
    absl::ConsumeSuffix(&line, "\r");
    const auto matches = [&line](const char* value) {
      return absl::ConsumePrefix(&line, "*:") || TakeField(line) == absl::NullSafeStringView(value);
    };
    if (std::ranges::all_of(wanted, matches)) return TakeField(line);
  }
  return "";
}

}  // namespace

std::optional<std::string> OtherPasswordOfSocket(PGconn* failed) {
  // A later line with a wildcard may have given libpq the wrong password.
  const bool lacks_password =
      PQconnectionNeedsPassword(failed) != 0 ||
      absl::StrContains(PQerrorMessage(failed), "password retrieved from file");
  const char* const folder = PQhost(failed);
  if (!lacks_password || !absl::StartsWith(folder, "/")) return std::nullopt;
  const std::string file = ReadPasswordFile(failed);
  for (const char* const host : {"localhost", folder}) {
    std::string password = FindPassword(file, {host, PQport(failed), PQdb(failed), PQuser(failed)});
    if (!password.empty() && password != PQpass(failed)) return password;
  }
  return std::nullopt;
}

}  // namespace holdfast::postgres
