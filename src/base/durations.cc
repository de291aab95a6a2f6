// SPDX-License-Identifier: Apache-2.0
#include "src/base/durations.h"

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "src/base/status.h"

namespace holdfast {
namespace {

// absl::ParseDuration, plus days and spelled-out units.
bool ParseWithLongUnits(absl::string_view text, absl::Duration* duration) {
  std::string rest = absl::StrReplaceAll(text, {{"days", "d"},
                                                {"day", "d"},
                                                {"hours", "h"},
                                                {"hour", "h"},
                                                {"hr", "h"},
                                                {"minutes", "m"},
                                                {"minute", "m"},
                                                {"mins", "m"},
                                                {"min", "m"},
                                                {"seconds", "s"},
                                                {"second", "s"},
                                                {"secs", "s"},
                                                {"sec", "s"}});
  const size_t end = rest.find_first_not_of("0123456789.");
  if (end == std::string::npos || rest[end] != 'd') return absl::ParseDuration(rest, duration);
  double days = 0;
  if (!absl::SimpleAtod(rest.substr(0, end), &days) ||
      !absl::ParseDuration(rest.replace(0, end + 1, "0h"), duration))
    return false;
  *duration += absl::Hours(24) * days;
  return true;
}

}  // namespace

absl::StatusOr<absl::Duration> ParseDuration(absl::string_view text, absl::string_view field) {
  absl::Duration duration;
  if (!ParseWithLongUnits(text, &duration) || duration < absl::ZeroDuration() ||
      duration == absl::InfiniteDuration()) {
    return Fail(
        Reason::kInvalidField, field,
        absl::StrCat(field, " must be a duration such as 250ms, 5s, 3m or 1h, not '", text, "'"));
  }
  return duration;
}

std::string DurationText(absl::Duration duration) {
  if (duration == absl::InfiniteDuration()) return "never";
  return absl::FormatDuration(absl::Trunc(duration, absl::Milliseconds(1)));
}

}  // namespace holdfast
