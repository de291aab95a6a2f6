// SPDX-License-Identifier: Apache-2.0
//
// The system-wide defaults of the CLI, for callers whose environment is reset, as by sudo and cron.
// Each line is NAME=VALUE, so a shell and systemd's EnvironmentFile can read the same file.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/types/span.h"

namespace holdfast::cli {

inline constexpr char kDefaultConfigFile[] = "/etc/holdfast/cli.conf";

struct ConfigVariable {
  std::string name;
  bool is_path = false;    // must be absolute, because the file serves every working directory
  bool is_secret = false;  // is refused, because every user reads the file
};

struct ConfigFile {
  std::map<std::string, std::string> values;  // by name
  // About lines that systemd's EnvironmentFile reads differently. None has a value in it.
  std::vector<std::string> warnings;
};

// A file that exists but cannot be read or understood is an error: its caller
// would otherwise lock in another namespace than everybody else. No error has a value in it.
// UNKNOWN means that the file is not `required`, and that its folder hides whether it exists.
absl::StatusOr<ConfigFile> ReadConfigFile(const std::string& path, bool required,
                                          absl::Span<const ConfigVariable> variables);

}  // namespace holdfast::cli
