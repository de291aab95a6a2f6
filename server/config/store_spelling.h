// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace holdfast::server {

// Rewrites the accepted spellings of --store as a canonical URL: surrounding white space, an
// upper-case scheme, `memory`, `valkey://`, and StackExchange.Redis connection strings. Fails if
// trimming would move the locks of an existing deployment. Errors quote no secrets.
absl::StatusOr<std::string> CanonicalStoreUrl(absl::string_view text);

}  // namespace holdfast::server
