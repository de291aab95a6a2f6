// SPDX-License-Identifier: Apache-2.0
#include "src/base/hold_name.h"

#include <algorithm>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "src/base/names.h"

namespace holdfast {
namespace {

constexpr char kHandleVersion[] = "hf1";
constexpr int64_t kMaxHandleToken = (int64_t{1} << 53) - 1;

bool IsOtherVersion(absl::string_view field) {
  return field != kHandleVersion && absl::ConsumePrefix(&field, "hf") && !field.empty() &&
         std::ranges::all_of(field, absl::ascii_isdigit);
}

bool DecodeField(absl::string_view field, size_t max_bytes, std::string& value) {
  return field.size() <= 2 * max_bytes && absl::WebSafeBase64Unescape(field, &value) &&
         !value.empty() && value.size() <= max_bytes && IsUtf8(value);
}

}  // namespace

absl::StatusOr<HoldName> HoldName::Parse(const std::string& text) {
  const std::vector<absl::string_view> fields = absl::StrSplit(text, absl::MaxSplits('.', 5));
  if (fields.size() > 1 && IsOtherVersion(fields[0])) {
    return absl::InvalidArgumentError("the serialized lock needs a newer version of this library");
  }
  HoldName name;
  const bool parsed =
      fields.size() == 6 && absl::SimpleAtoi(fields[1], &name.token) &&
      DecodeField(fields[2], 64, name.key_namespace) && DecodeField(fields[3], 512, name.key) &&
      DecodeField(fields[4], 256, name.owner) && DecodeField(fields[5], 64, name.hold_id);
  // The comparison rejects every other spelling of the same values.
  if (!parsed || name.token < 1 || name.token > kMaxHandleToken || name.Serialize() != text) {
    return absl::InvalidArgumentError("the text is not a serialized lock");
  }
  return name;
}

std::string HoldName::Serialize() const {
  std::string text = absl::StrCat(kHandleVersion, ".", token);
  for (const std::string* field : {&key_namespace, &key, &owner, &hold_id}) {
    absl::StrAppend(&text, ".", absl::WebSafeBase64Escape(*field));
  }
  return text;
}

}  // namespace holdfast
