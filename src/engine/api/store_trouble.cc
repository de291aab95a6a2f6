// SPDX-License-Identifier: Apache-2.0
#include "src/engine/api/store_trouble.h"

#include <string>

#include "absl/strings/str_cat.h"
#include "src/base/status.h"

namespace holdfast::engine {
namespace {

constexpr absl::string_view kUndone = "any grant will be undone";

}  // namespace

absl::Status StatusOf(const StoreFailure& failure) { return StatusOf(failure, kUndone); }

absl::Status StatusOf(const StoreFailure& failure, absl::string_view outcome) {
  const std::string then = outcome.empty() ? "" : absl::StrCat("; ", outcome);
  switch (failure.kind) {
    case StoreFailureKind::kUnreachable: {
      const std::string why = failure.message.empty() ? "" : absl::StrCat(": ", failure.message);
      return Fail(Reason::kStoreUnreachable, "",
                  absl::StrCat("the store is unreachable", why, then));
    }
    case StoreFailureKind::kRefused:
      return Fail(Reason::kStoreRefused, "",
                  absl::StrCat("the store refused the request (", failure.message, ")", then));
    case StoreFailureKind::kOutOfMemory:
      return Fail(
          Reason::kStoreOutOfMemory, "",
          absl::StrCat("the store is out of memory or disk space; free some and retry", then));
    case StoreFailureKind::kWrongType:
      return Fail(Reason::kWrongType, "key",
                  "the store has data under this key that is not a Holdfast lock; it was not "
                  "modified");
    case StoreFailureKind::kLimit:
      return Fail(Reason::kLimitReached, "key", failure.message);
    case StoreFailureKind::kUnsupportedMode:
      return Fail(Reason::kUnsupported, "mode", failure.message);
    case StoreFailureKind::kOther:
      break;
  }
  return Fail(Reason::kStoreError, "",
              absl::StrCat("the store returned an error: ", failure.message));
}

}  // namespace holdfast::engine
