// SPDX-License-Identifier: Apache-2.0
//
// Finds the key that a store request is for, whatever its operation.
#pragma once

#include "src/base/names.h"
#include "src/base/store_types.h"

namespace holdfast::redis {

// The request's key; an empty name if it has none, or several.
const KeyName& NameOf(const StoreRequest& request);

}  // namespace holdfast::redis
