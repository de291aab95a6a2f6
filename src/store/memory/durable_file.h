// SPDX-License-Identifier: Apache-2.0
//
// File operations for the state directory that survive a machine crash: afterwards a file has
// either its old or its new contents.
#pragma once

#include <initializer_list>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace holdfast::memory {

// Replaces folder/name atomically, and returns once that is on disk.
absl::Status WriteDurably(const std::string& folder, const std::string& name,
                          absl::string_view content);

// Creates a folder with mode 0700, and any missing parents. Returns whether it was created, once
// that is on disk.
absl::StatusOr<bool> MakeFolderDurably(const std::string& folder);

// Whether a folder has no entries other than `besides`. False if it cannot be listed.
bool IsEmptyFolder(const std::string& folder, std::initializer_list<absl::string_view> besides);

// Reads up to 64 KiB of a file; nullopt if it is missing or unreadable.
std::optional<std::string> ReadSmallFile(const std::string& path);

}  // namespace holdfast::memory
