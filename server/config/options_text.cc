// SPDX-License-Identifier: Apache-2.0
//
// What people read of the options: help, the configuration in force, suggestions.
#include <yaml-cpp/yaml.h>

#include <algorithm>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/strip.h"
#include "server/config/option_table.h"
#include "server/config/store_factory.h"
#include "src/base/edit_distance.h"
#include "src/base/version.h"

namespace holdfast::server {

namespace {

// Longer words may be more wrong; one that has little in common with any option is none; then null.
const OptionSpec* NearestOption(absl::string_view word, OptionScope widest) {
  size_t nearest = std::max<size_t>(2, word.size() / 3) + 1;
  const OptionSpec* meant = nullptr;
  for (const OptionSpec& option : OptionTable()) {
    if (option.scope > widest) continue;
    const size_t distance = EditDistance(word, option.name);
    if (distance < nearest) {
      nearest = distance;
      meant = &option;
    }
  }
  return meant;
}

}  // namespace

std::string DidYouMean(absl::string_view word, absl::string_view prefix, OptionScope widest) {
  const OptionSpec* meant = NearestOption(word, widest);
  return meant == nullptr ? "" : absl::StrCat(" (did you mean ", prefix, meant->name, "?)");
}

std::vector<std::string> MisspeltVariables(absl::Span<const std::string> names) {
  std::vector<std::string> wrong;
  for (absl::string_view name : names) {
    absl::string_view word = name;
    if (!absl::ConsumePrefix(&word, "HOLDFAST_")) continue;
    const std::string typed = absl::StrReplaceAll(absl::AsciiStrToLower(word), {{"_", "-"}});
    const OptionSpec* meant = NearestOption(typed, OptionScope::kFlagOrEnv);
    if (meant == nullptr || meant->name == typed) continue;
    // Unrelated words are this close to a short name: HOLDFAST_TTL does not mean HOLDFAST_HTTP.
    if (2 * EditDistance(typed, meant->name) >= meant->name.size()) continue;
    wrong.push_back(
        absl::StrCat(name, " is not an option (did you mean ", meant->variable(), "?)"));
  }
  return wrong;
}

std::string HelpText() {
  std::string text =
      "holdfastd: the daemon of the Holdfast distributed lock service\n"
      "\n"
      "Usage: holdfastd [--OPTION=VALUE ...]\n"
      "\n";
  const Options defaults;
  for (const OptionSpec& option : OptionTable()) {
    std::string left = absl::StrCat("  ", option.flag());
    if (!option.is_switch()) absl::StrAppend(&left, "=", option.value);
    left.resize(std::max<size_t>(left.size() + 2, 33), ' ');
    absl::StrAppend(&text, left, option.help);
    const std::string value = absl::StrJoin(option.get(defaults), ",");
    if (!option.is_switch() && !value.empty()) absl::StrAppend(&text, " [", value, "]");
    absl::StrAppend(&text, "\n");
  }
  absl::StrAppend(
      &text,
      "\n"
      "Options up to --config are also environment variables, such as HOLDFAST_MAX_LEASE for\n"
      "--max-lease; separate repeated values with commas. Options before --config are also YAML\n"
      "keys, such as `max-lease: 60s`. Flags override variables, which override the file.\n"
      "\n"
      "Exit codes: 0 graceful shutdown; 64 invalid options; 69 unusable store, address or TLS\n"
      "file.\n");
  return text;
}

std::string PrintConfig(const Options& options) {
  YAML::Emitter out;
  out << YAML::BeginMap;
  for (const OptionSpec& option : OptionTable()) {
    if (option.scope != OptionScope::kEverywhere) continue;
    const std::vector<std::string> values = option.get(options);
    if (values.empty()) continue;  // a list without entries is no value
    out << YAML::Key << std::string(option.name) << YAML::Value;
    if (option.repeatable) {
      out << YAML::BeginSeq;
      for (const std::string& value : values) out << value;
      out << YAML::EndSeq;
    } else {
      out << values.front();
    }
  }
  out << YAML::EndMap;
  const bool masked = MaskStoreUrl(options.store) != options.store;
  return absl::StrCat("# holdfastd ", Version(), "\n",
                      masked ? "# The store's password is not shown.\n" : "", out.c_str(), "\n");
}

}  // namespace holdfast::server
