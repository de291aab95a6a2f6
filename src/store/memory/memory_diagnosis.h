// SPDX-License-Identifier: Apache-2.0
//
// The checks of the embedded store. See src/store/diagnosis.h.
#pragma once

#include <string>

#include "src/store/diagnosis.h"

namespace holdfast {

// `empty_means_lost` is that of MemoryStoreOptions.
Findings DiagnoseStateFolder(const std::string& folder, bool empty_means_lost);

}  // namespace holdfast
