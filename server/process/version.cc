// SPDX-License-Identifier: Apache-2.0
#include "server/process/version.h"

namespace holdfast::server {

absl::string_view Version() { return HOLDFAST_VERSION; }

}  // namespace holdfast::server
