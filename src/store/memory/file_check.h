// SPDX-License-Identifier: Apache-2.0
//
// Detects a damaged LMDB file before the daemon opens it.
#pragma once

#include <string>

namespace holdfast::memory {

// LMDB trusts its file, so damage can crash the reader. This walks the file and tries a write in a
// child process, and returns true if that crashes or finds corruption. The file is not changed.
bool IsDamagedDatabase(const std::string& path);

}  // namespace holdfast::memory
