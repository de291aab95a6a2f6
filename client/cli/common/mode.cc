// SPDX-License-Identifier: Apache-2.0
#include "client/cli/common/mode.h"

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "src/base/lock_modes.h"

namespace holdfast::cli {

namespace {

template <typename Message>
void SetModeOf(const ModeOptions& mode, Message& message) {
  message.set_mode(mode.mode);
  message.set_limit(mode.permits);
}

}  // namespace

void SetMode(const ModeOptions& mode, v1::AcquireRequest& request) {
  SetModeOf(mode, request);
  if (mode.fifo) request.set_ordering(v1::ORDERING_FIFO);
}
void SetMode(const ModeOptions& mode, v1::KeyAndMode& key) { SetModeOf(mode, key); }

std::string ModeName(v1::Mode mode) {
  if (!v1::Mode_IsValid(mode)) return absl::StrCat("UNKNOWN_", static_cast<int>(mode));
  return std::string(absl::StripPrefix(v1::Mode_Name(mode), "MODE_"));
}

std::string ModeWord(v1::Mode mode) {
  const bool is_plain = mode == v1::MODE_UNSPECIFIED || mode == v1::MODE_EXCLUSIVE;
  return is_plain ? "" : absl::AsciiStrToLower(ModeName(mode));
}

bool IsLimited(v1::Mode mode) {
  const LockMode* const rules = FindLockMode(mode);
  return rules != nullptr && rules->limited;
}

}  // namespace holdfast::cli
