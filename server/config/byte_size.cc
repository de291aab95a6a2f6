// SPDX-License-Identifier: Apache-2.0
#include "server/config/byte_size.h"

#include <cmath>
#include <cstdint>
#include <limits>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"

namespace holdfast::server {
namespace {

struct Unit {
  absl::string_view name;
  uint64_t bytes;
};
constexpr Unit kUnits[] = {
    {"GiB", uint64_t{1} << 30}, {"MiB", uint64_t{1} << 20}, {"KiB", uint64_t{1} << 10}, {"", 1}};

}  // namespace

bool ParseCount(absl::string_view text, size_t* count) {
  constexpr double kLargestExact = 0x1p53;
  double number = 0;
  if (text.find_first_of("0123456789") != 0 ||
      text.find_first_not_of("0123456789.eE+") != absl::string_view::npos ||
      !absl::SimpleAtod(text, &number) || number > kLargestExact || number != std::floor(number)) {
    return false;
  }
  *count = static_cast<size_t>(number);
  // "1.000" means one to some and a thousand to others.
  return text.find('.') == absl::string_view::npos ||
         text.find_first_of("eE") != absl::string_view::npos;
}

absl::StatusOr<size_t> ParseByteSize(absl::string_view text) {
  for (const Unit& unit : kUnits) {
    absl::string_view digits = absl::StripSuffix(text, "B");  // Kubernetes writes 4Mi
    if (!absl::ConsumeSuffix(&digits, absl::StripSuffix(unit.name, "B"))) continue;
    size_t number = 0;
    if (!ParseCount(digits, &number) || number > std::numeric_limits<size_t>::max() / unit.bytes) {
      break;
    }
    return number * unit.bytes;
  }
  return absl::InvalidArgumentError("a number of bytes, such as 65536, 64KiB, 4MiB or 1GiB");
}

std::string ByteSizeText(size_t bytes) {
  for (const Unit& unit : kUnits) {
    if (bytes >= unit.bytes && bytes % unit.bytes == 0)
      return absl::StrCat(bytes / unit.bytes, unit.name);
  }
  return "0";
}

}  // namespace holdfast::server
