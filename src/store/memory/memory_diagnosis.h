// SPDX-License-Identifier: Apache-2.0
//
// Checks whether the embedded store's state directory is safe for locks, and returns findings for
// `holdfast doctor`. src/store/diagnosis.h describes such checks.
#pragma once

#include <string>

#include "src/store/diagnosis.h"

namespace holdfast {

// `empty_means_lost` is that of MemoryStoreOptions.
Findings DiagnoseStateFolder(const std::string& folder, bool empty_means_lost);

}  // namespace holdfast
