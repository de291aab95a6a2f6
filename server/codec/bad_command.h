// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>

#include "absl/status/status.h"

namespace holdfast::server {

// A command of a stream that could not be parsed.
struct BadCommand {
  uint64_t request_id = 0;  // 0 if that could not be read either
  absl::Status status;
};

}  // namespace holdfast::server
