// SPDX-License-Identifier: Apache-2.0
#include "client/cli/common/config_file.h"

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "src/files/small_file.h"

namespace holdfast::cli {
namespace {

using Values = std::map<std::string, std::string>;

constexpr size_t kMaxConfigBytes = 64 << 10;
constexpr absl::string_view kByteOrderMark = "\xEF\xBB\xBF";

// The daemon's Debian package lets users outside its group list the folder, but not enter it.
absl::StatusOr<std::string> ReadForbidden(const std::filesystem::path& path) {
  std::error_code error;
  bool exists = std::filesystem::exists(std::filesystem::symlink_status(path, error));
  std::filesystem::directory_iterator entry(path.parent_path(), error);
  for (; !error && entry != std::filesystem::directory_iterator(); entry.increment(error)) {
    exists = exists || entry->path().filename() == path.filename();
  }
  if (!exists && !error) return "";
  return absl::Status(exists ? absl::StatusCode::kInvalidArgument : absl::StatusCode::kUnknown,
                      absl::StrCat("Permission denied. Add this user to the group that owns ",
                                   path.parent_path().string(), ", or set --config"));
}

absl::StatusOr<std::string> ReadConfigText(const std::string& path, bool required) {
  absl::StatusOr<std::string> text = ReadSmallFile(path, kMaxConfigBytes);
  if (!text.ok() && !required && access(path.c_str(), R_OK) != 0) {
    if (errno == ENOENT || errno == ENOTDIR) return "";
    if (errno == EACCES) return ReadForbidden(path);
  }
  if (!text.ok()) return absl::InvalidArgumentError(text.status().message());
  if (absl::StrContains(*text, '\0')) return absl::InvalidArgumentError("it is not UTF-8 text");
  return text;
}

// Without its quotes and a comment behind it.
absl::StatusOr<absl::string_view> ValueOf(absl::string_view text) {
  const bool is_quoted = absl::StartsWith(text, "\"") || absl::StartsWith(text, "'");
  const size_t end = is_quoted ? text.find(text.front(), 1) : text.find_first_of(" \t");
  if (is_quoted && end == absl::string_view::npos) {
    return absl::InvalidArgumentError("the closing quote is missing");
  }
  const absl::string_view rest =
      end == absl::string_view::npos ? "" : absl::StripAsciiWhitespace(text.substr(end + 1));
  if (!rest.empty() && rest.front() != '#') {
    return absl::InvalidArgumentError("a value with spaces needs quotes");
  }
  return is_quoted ? text.substr(1, end - 1) : text.substr(0, end);
}

absl::Status ReadLine(absl::string_view line, absl::Span<const ConfigVariable> variables,
                      Values& values) {
  const size_t equals = line.find('=');
  if (equals == absl::string_view::npos) return absl::InvalidArgumentError("expected NAME=VALUE");
  const std::string name(
      absl::StripAsciiWhitespace(absl::StripPrefix(line.substr(0, equals), "export ")));
  const auto* const variable = std::ranges::find(variables, name, &ConfigVariable::name);
  if (variable == variables.end()) {
    std::vector<std::string> names;
    for (const ConfigVariable& each : variables) {
      if (!each.is_secret) names.push_back(each.name);
    }
    return absl::InvalidArgumentError(
        absl::StrCat("unknown name; expected one of ", absl::StrJoin(names, ", ")));
  }
  if (variable->is_secret) {
    return absl::InvalidArgumentError(
        absl::StrCat(name, " would be readable by every user; set ", name, "_FILE instead"));
  }
  const auto value = ValueOf(absl::StripAsciiWhitespace(line.substr(equals + 1)));
  if (!value.ok()) return value.status();
  if (value->empty()) return absl::OkStatus();
  if (variable->is_path && value->front() != '/') {
    return absl::InvalidArgumentError(absl::StrCat(name, " must be an absolute path"));
  }
  if (!values.emplace(name, *value).second) {
    return absl::InvalidArgumentError(absl::StrCat(name, " is set twice"));
  }
  return absl::OkStatus();
}

// For a valid line. Empty if systemd reads it alike.
absl::string_view DifferenceInSystemd(absl::string_view line, bool follows_mark) {
  if (follows_mark) return "ignores this line; remove the file's byte order mark";
  if (absl::StartsWith(line, "export ")) return "ignores this line; remove `export`";
  const absl::string_view text = absl::StripAsciiWhitespace(line.substr(line.find('=') + 1));
  const size_t quotes = absl::StartsWith(text, "\"") || absl::StartsWith(text, "'") ? 2 : 0;
  const bool has_comment = ValueOf(text).value_or(text).size() + quotes < text.size();
  return has_comment ? "reads the comment as part of the value; move it to a line of its own" : "";
}

}  // namespace

absl::StatusOr<ConfigFile> ReadConfigFile(const std::string& path, bool required,
                                          absl::Span<const ConfigVariable> variables) {
  const absl::StatusOr<std::string> text = ReadConfigText(path, required);
  if (!text.ok()) {
    return absl::Status(text.status().code(),
                        absl::StrCat("cannot read ", path, ": ", text.status().message()));
  }
  ConfigFile file;
  int number = 0;
  // Some editors end lines with CR alone.
  for (absl::string_view line :
       absl::StrSplit(*text, absl::StrContains(*text, '\n') ? '\n' : '\r')) {
    ++number;
    const bool follows_mark = number == 1 && absl::ConsumePrefix(&line, kByteOrderMark);
    line = absl::StripAsciiWhitespace(line);
    if (line.empty() || line.front() == '#') continue;
    if (const absl::Status read = ReadLine(line, variables, file.values); !read.ok()) {
      return absl::InvalidArgumentError(absl::StrCat(path, ":", number, ": ", read.message()));
    }
    if (const absl::string_view how = DifferenceInSystemd(line, follows_mark); !how.empty()) {
      file.warnings.push_back(absl::StrCat(path, ":", number, ": systemd's EnvironmentFile ", how));
    }
  }
  return file;
}

}  // namespace holdfast::cli
