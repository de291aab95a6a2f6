// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <atomic>

namespace holdfast::testing {

// Set by test_main.cc. The benchmarks share this folder's servers, and do not link googletest.
inline std::atomic<const char*> current_test_name = "suite";

}  // namespace holdfast::testing
