// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "src/base/names.h"
#include "src/base/store_types.h"

namespace holdfast::redis {

// The key that a request is about; an empty name where it is about none, or about many.
const KeyName& NameOf(const StoreRequest& request);

}  // namespace holdfast::redis
