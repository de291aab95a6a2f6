// SPDX-License-Identifier: Apache-2.0
//
// A store recognizes a repeated acquire by its owner and op id, and does not compare its terms. So
// the id of a sessionless hold carries a tag: digests of the op id that began it and of that
// command's terms. Any daemon can then refuse a retry with other terms, on any store. Older
// releases take the tag for a part of the random id (api/hold_id.h).
#pragma once

#include <string>

#include "absl/strings/string_view.h"
#include "src/engine/api/commands.h"

namespace holdfast::engine {

// To be appended to the random part of a hold id. It is stored, so it must never change.
std::string CommandTag(absl::string_view op_id, const Acquire& command);

// Whether the hold was begun under this op id with other terms. False if its id has no tag.
bool WasBegunWithOtherTerms(absl::string_view hold_id, absl::string_view op_id,
                            const Acquire& command);

}  // namespace holdfast::engine
