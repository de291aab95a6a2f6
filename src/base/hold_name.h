// SPDX-License-Identifier: Apache-2.0
//
// The text by which a sessionless hold is passed between programs, so that another process can
// renew or release it.
#pragma once

#include <cstdint>
#include <string>

#include "absl/status/statusor.h"

namespace holdfast {

// Identifies a sessionless hold. All libraries write it as the same text.
struct HoldName {
  int64_t token = 0;
  std::string key_namespace{};
  std::string key{};
  std::string owner{};
  std::string hold_id{};

  // No error quotes the text, which may contain an owner.
  static absl::StatusOr<HoldName> Parse(const std::string& text);
  std::string Serialize() const;
};

}  // namespace holdfast
