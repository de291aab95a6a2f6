// SPDX-License-Identifier: Apache-2.0
//
// From the text of a policy file to its contents. docs/security.md describes the format. Whatever
// is unknown or ambiguous is an error, because a guess could grant a right.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "server/access/policy.h"

namespace holdfast::server {

// The number of a Unix user or group with that name; nullopt if there is none.
using AccountLookup = std::function<std::optional<uint32_t>(const std::string& name, bool group)>;

// INVALID_ARGUMENT with one line for people: "PATH:LINE: what is wrong". It never quotes a token.
absl::StatusOr<PolicySpec> ParsePolicy(const std::string& text, const std::string& path,
                                       const AccountLookup& accounts);

}  // namespace holdfast::server
