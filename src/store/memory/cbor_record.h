// SPDX-License-Identifier: Apache-2.0
//
// Reads the formats 1 and 2 of the embedded store's records, which are CBOR objects, so that locks
// survive an upgrade from a release that wrote them. They are no longer written.
#pragma once

#include <optional>

#include "absl/strings/string_view.h"
#include "src/store/memory/record_codec.h"

namespace holdfast::memory {

// As DecodeRecord in record_codec.h.
std::optional<NamedRecord> DecodeCborRecord(absl::string_view bytes);

}  // namespace holdfast::memory
