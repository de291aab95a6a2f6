// SPDX-License-Identifier: Apache-2.0
#include "client/cli/common/flag_names.h"

#include <array>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "src/base/limits.h"
#include "src/base/status.h"

namespace holdfast::cli {
namespace {

using FieldAndFlag = std::pair<absl::string_view, absl::string_view>;

// These are also ordinary words, so they count only at the start of an INVALID_FIELD message,
// which begins with the name of the field.
constexpr std::array<FieldAndFlag, 9> kSubjects = {{{"key", "KEY"},
                                                    {"keys", "KEY and --key"},
                                                    {"lease", "--lease"},
                                                    {"limit", "--permits"},
                                                    {"namespace", "--namespace"},
                                                    {"note", "--note"},
                                                    {"owner", "--owner"},
                                                    {"prefix", "PREFIX"},
                                                    {"wait", "--wait"}}};

}  // namespace

std::string MessageWithFlags(const absl::Status& status) {
  if (ReasonOf(status) == Reason::kUnspecified) return std::string(status.message());
  // Text from the first quote on may be the user's own.
  const size_t quote = std::min(status.message().find(" '"), status.message().size());
  std::string text = absl::StrReplaceAll(status.message().substr(0, quote),
                                         {{"min_hold", "--at-least"},
                                          {"max_hold", "--max-hold"},
                                          {"reconnect_grace", "--reconnect-grace"},
                                          {"release_on_disconnect", "--release-on-disconnect"},
                                          {"hold_id", "--hold-id"},
                                          {"session_id", "SESSION"},
                                          {"fencing_token", "TOKEN"}});
  for (size_t i = 0; i < limits::kMaxKeysPerAcquireAll; ++i) {
    const std::string field = absl::StrCat("keys[", i, "]");
    const std::string flag = i == 0 ? "KEY" : absl::StrCat("--key number ", i);
    absl::StrReplaceAll(
        {{field + ".key", flag}, {field + ".mode", flag}, {field + ".limit", flag}, {field, flag}},
        &text);
  }
  if (ReasonOf(status) == Reason::kInvalidField) {
    const std::string subject = text.substr(0, text.find(' '));
    for (const auto& [field, flag] : kSubjects) {
      if (subject == field) text.replace(0, field.size(), std::string(flag));
    }
  }
  return absl::StrCat(text, status.message().substr(quote));
}

}  // namespace holdfast::cli
