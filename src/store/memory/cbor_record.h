// SPDX-License-Identifier: Apache-2.0
//
// Reads the record formats 1 and 2, which are CBOR objects. They are no longer written.
#pragma once

#include <optional>

#include "absl/strings/string_view.h"
#include "src/store/memory/record_codec.h"

namespace holdfast::memory {

// As DecodeRecord.
std::optional<NamedRecord> DecodeCborRecord(absl::string_view bytes);

}  // namespace holdfast::memory
