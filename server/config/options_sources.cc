// SPDX-License-Identifier: Apache-2.0
//
// Flags, environment and file, each read into what it says of which option.
#include <yaml-cpp/yaml.h>

#include <CLI/CLI.hpp>
#include <set>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "server/config/option_table.h"
#include "server/config/yaml_document.h"
#include "src/base/empty_values.h"
#include "src/base/status.h"
#include "src/files/small_file.h"

namespace holdfast::server {
namespace {

absl::Status UsageError(absl::string_view message) {
  return Fail(Reason::kInvalidField, "", message);
}

const OptionSpec* FindFileKey(absl::string_view key) {
  for (const OptionSpec& option : OptionTable()) {
    if (option.name == key && option.scope == OptionScope::kEverywhere) return &option;
  }
  return nullptr;
}

// The scalars of a value: one, or those of a list.
absl::StatusOr<std::vector<std::string>> FileValues(const YAML::Node& node,
                                                    const std::string& where) {
  if (node.IsScalar()) return std::vector<std::string>{node.Scalar()};
  std::vector<std::string> values;
  if (node.IsSequence()) {
    for (const YAML::Node& item : node) {
      if (!item.IsScalar())
        return UsageError(absl::StrCat(where, " must be a list of plain values"));
      values.push_back(item.Scalar());
    }
    if (!values.empty()) return values;
  }
  return UsageError(absl::StrCat(where, " must have a value"));
}

absl::StatusOr<Given> ReadMapping(const YAML::Node& root, const std::string& path) {
  Given given;
  if (root.IsNull() || !root.IsDefined()) return given;
  if (!root.IsMap()) {
    return UsageError(
        absl::StrCat(path, ":", root.Mark().line + 1,
                     ": the file must be a mapping of options, such as `max-lease: 30s`"));
  }
  for (const auto& entry : root) {
    const std::string at = absl::StrCat(path, ":", entry.first.Mark().line + 1, ": ");
    if (!entry.first.IsScalar()) return UsageError(absl::StrCat(at, "expected an option name"));
    const std::string& key = entry.first.Scalar();
    const OptionSpec* option = FindFileKey(key);
    if (option == nullptr) {
      return UsageError(absl::StrCat(at, "unknown option '", Redacted(key), "'",
                                     DidYouMean(key, "", OptionScope::kEverywhere)));
    }
    const std::string where = absl::StrCat(at, key);
    absl::StatusOr<std::vector<std::string>> values = FileValues(entry.second, where);
    if (!values.ok()) return values.status();
    if (!given.emplace(option, GivenValues{where, *std::move(values)}).second) {
      return UsageError(absl::StrCat(where, " is given twice"));
    }
  }
  return given;
}

}  // namespace

absl::StatusOr<Given> ReadFlags(const std::vector<std::string>& arguments) {
  CLI::App app;
  app.set_help_flag();
  app.allow_extras();
  std::map<const OptionSpec*, CLI::Option*> known;
  for (const OptionSpec& option : OptionTable()) {
    const std::string names = option.name == "help" ? "-h,--help" : option.flag();
    CLI::Option* flag =
        option.is_switch() ? app.add_flag(names) : app.add_option(names)->type_size(1)->expected(1);
    flag->allow_extra_args(false)->multi_option_policy(CLI::MultiOptionPolicy::TakeAll);
    known[&option] = flag;
  }
  try {
    std::vector<std::string> reversed = SplitEmptyValues(arguments);
    std::reverse(reversed.begin(), reversed.end());  // as CLI11 wants it
    app.parse(reversed);
  } catch (const CLI::Error& error) {
    return UsageError(error.what());
  }
  for (const std::string& extra : app.remaining()) {
    if (extra.compare(0, 1, "-") != 0) {
      return UsageError(absl::StrCat("unexpected argument '", Redacted(extra),
                                     "': holdfastd takes options only"));
    }
    const std::string name = extra.substr(0, extra.find('='));
    const size_t word = std::min(name.find_first_not_of('-'), name.size());
    return UsageError(absl::StrCat("unknown option '", Redacted(name), "'",
                                   DidYouMean(name.substr(word), "--", OptionScope::kFlagOnly),
                                   "; see --help"));
  }
  Given given;
  for (const auto& [option, flag] : known) {
    if (flag->count() == 0) continue;
    std::vector<std::string> values = flag->results();
    // The last one counts, so that a wrapper's flags can be overruled.
    if (!option->repeatable) values = {values.back()};
    given[option] = {option->flag(), std::move(values)};
  }
  return given;
}

absl::StatusOr<Given> ReadEnvironment(const Environment& environment) {
  Given given;
  for (const OptionSpec& option : OptionTable()) {
    if (option.scope == OptionScope::kFlagOnly) continue;
    const std::optional<std::string> value = environment(option.variable());
    if (!value.has_value() || value->empty()) continue;
    std::vector<std::string> values = {*value};
    if (option.repeatable) values = absl::StrSplit(*value, ',', absl::SkipWhitespace());
    given[&option] = {option.variable(), std::move(values)};
  }
  return given;
}

absl::StatusOr<Given> ReadFile(const std::string& path) {
  const absl::StatusOr<std::string> text = ReadSmallFile(path);
  if (!text.ok()) {
    return UsageError(
        absl::StrCat("--config: cannot read the file '", path, "': ", text.status().message()));
  }
  try {
    const std::vector<YAML::Node> documents = LoadYamlDocuments(*text);
    for (size_t i = 1; i < documents.size(); ++i) {
      if (documents[i].IsNull()) continue;
      return UsageError(
          absl::StrCat(path, ":", documents[i].Mark().line + 1,
                       ": a second YAML document, which earlier releases ignored. Delete it to "
                       "keep the settings in use, or merge it into the first"));
    }
    return documents.empty() ? Given() : ReadMapping(documents[0], path);
  } catch (const YAML::Exception& error) {
    const char* hint = error.msg == YAML::ErrorMsg::MAP_VALUE
                           ? "; quote a value that ends in a colon, as in store: \"memory:\""
                           : "";
    if (absl::StrContains(*text, "\u00a0")) hint = "; the file has a no-break space (U+00A0)";
    return UsageError(
        absl::StrCat(path, ":", error.mark.line + 1, ": invalid YAML: ", error.msg, hint));
  }
}

}  // namespace holdfast::server
