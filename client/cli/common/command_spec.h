// SPDX-License-Identifier: Apache-2.0
//
// The option definitions as plain data, for shell completion.
#pragma once

#include <string>
#include <vector>

namespace holdfast::cli {

struct OptionSpec {
  std::string name;   // "--wait"; a positional argument has no dashes
  std::string value;  // "DURATION", "FILE", "term|kill"; empty for a flag
  std::string help;
};

struct CommandSpec {
  std::string name;
  std::string help;
  std::vector<OptionSpec> options = {};
  std::vector<CommandSpec> commands = {};
};

// `App` is CLI::App, whose header is too slow to compile in a second source file.
template <typename App>
CommandSpec SpecOf(const App& app) {
  CommandSpec spec{app.get_name(), app.get_description()};
  for (const auto* option : app.get_options()) {
    const std::string type = option->get_items_expected_max() == 0 ? "" : option->get_type_name();
    spec.options.push_back(
        {option->get_name(), type.substr(0, type.find(':')), option->get_description()});
  }
  for (const App* command : app.get_subcommands([](const App*) { return true; })) {
    spec.commands.push_back(SpecOf(*command));
  }
  return spec;
}

}  // namespace holdfast::cli
