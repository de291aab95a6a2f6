// SPDX-License-Identifier: Apache-2.0
#include "server/access/policy_fields.h"

#include <algorithm>
#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "src/base/edit_distance.h"
#include "src/base/names.h"

namespace holdfast::server {
namespace {

constexpr size_t kMaxQuotedBytes = 24;
constexpr size_t kShortenedBytes = 8;
constexpr size_t kMaxTypoDistance = 2;

}  // namespace

absl::Status PolicyField::Error(absl::string_view message) const {
  return absl::InvalidArgumentError(absl::StrCat(line, ": ", message));
}

absl::Status SyntaxError(const YAML::Exception& error, absl::string_view text) {
  const char* hint = "";
  if (error.msg == YAML::ErrorMsg::ALIAS_NOT_FOUND) {
    hint = "; write a wildcard in quotes, as \"*\"";
  } else if (absl::StrContains(text, "\n\t")) {
    hint = "; indent with spaces, not tabs";
  } else if (absl::StrContains(text, "\u00a0")) {
    hint = "; the file has a no-break space (U+00A0)";
  }
  return PolicyField{{}, error.mark.line + 1}.Error(
      absl::StrCat("invalid YAML: ", absl::CHexEscape(error.msg), hint));
}

std::string QuotedInput(absl::string_view text) {
  const bool cut = text.size() > kMaxQuotedBytes;
  if (cut) text = text.substr(0, kShortenedBytes);
  const std::string printable = CheckKey(text).ok() ? std::string(text) : absl::CHexEscape(text);
  return absl::StrCat("'", printable, cut ? "...'" : "'");
}

std::string UnknownWord(absl::string_view what, absl::string_view word,
                        absl::Span<const absl::string_view> known) {
  const std::string unknown = absl::StrCat("unknown ", what, " ", QuotedInput(word));
  const std::string typed = absl::AsciiStrToLower(word.substr(0, kMaxQuotedBytes));
  for (const absl::string_view candidate : known) {
    if (EditDistance(typed, candidate) <= kMaxTypoDistance) {
      return absl::StrCat(unknown, " (did you mean ", candidate, "?)");
    }
  }
  return absl::StrCat(unknown, "; expected one of: ", absl::StrJoin(known, ", "));
}

absl::StatusOr<PolicyFields> MappingOf(const PolicyField& field, absl::string_view what,
                                       absl::Span<const absl::string_view> known) {
  PolicyFields fields;
  if (field.node.IsNull()) return fields;
  if (!field.node.IsMap()) {
    return field.Error(absl::StrCat(what, " must be a mapping of `name: value` lines"));
  }
  for (const auto& entry : field.node) {
    const PolicyField value{entry.second, entry.first.Mark().line + 1};
    if (!entry.first.IsScalar()) return value.Error(absl::StrCat("expected a name in ", what));
    const std::string& key = entry.first.Scalar();
    if (!known.empty() && std::find(known.begin(), known.end(), key) == known.end()) {
      return value.Error(absl::StrCat("in ", what, ": ", UnknownWord("key", key, known)));
    }
    if (!fields.emplace(key, value).second) {
      return value.Error(absl::StrCat(QuotedInput(key), " is given twice in ", what));
    }
  }
  return fields;
}

absl::StatusOr<std::vector<PolicyField>> ValuesOf(const PolicyField& field,
                                                  absl::string_view what) {
  std::vector<PolicyField> values;
  if (field.node.IsScalar()) values.push_back(field);
  absl::Status wrong = field.Error(absl::StrCat(what, " must be a value or a list of values"));
  if (field.node.IsSequence()) {
    for (const YAML::Node& item : field.node) {
      if (!item.IsScalar()) return wrong;
      values.push_back({item, item.Mark().line + 1});
    }
  }
  if (values.empty()) return wrong;
  for (const PolicyField& value : values) {
    // "?" and "!" stand for plain and quoted text.
    const std::string& tag = value.node.Tag();
    if (tag != "?" && tag != "!" && tag != "tag:yaml.org,2002:str") {
      return value.Error(
          absl::StrCat(what, " starts with !, which is a YAML tag; put it in quotes"));
    }
  }
  return values;
}

}  // namespace holdfast::server
