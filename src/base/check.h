// SPDX-License-Identifier: Apache-2.0
//
// Checks for conditions that only a bug can break. They are active in release builds too, and abort
// with their place in the source: a daemon that goes on with corrupt records could grant a key
// twice. Expected failures are statuses instead (status.h).
#pragma once

#include <cstdio>
#include <cstdlib>

namespace holdfast {

[[noreturn]] [[gnu::cold]] inline void AbortAt(const char* file, int line) {
  std::fprintf(stderr, "%s:%d: an internal check failed\n", file, line);
  std::abort();
}

inline void CheckInvariant(bool holds, const char* file = __builtin_FILE(),
                           int line = __builtin_LINE()) {
  if (!holds) AbortAt(file, line);
}

// For a lookup that cannot fail.
template <typename T>
T& NotNull(T* found, const char* file = __builtin_FILE(), int line = __builtin_LINE()) {
  if (found == nullptr) AbortAt(file, line);
  return *found;
}

}  // namespace holdfast
