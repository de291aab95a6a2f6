// SPDX-License-Identifier: Apache-2.0
//
// completion: prints a completion script, made from the option definitions.
#include <iostream>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/substitute.h"
#include "client/cli/commands/commands.h"
#include "client/cli/common/exit_codes.h"
#include "client/cli/common/quote.h"

namespace holdfast::cli {
namespace {

using absl::StrAppend;
using absl::StrCat;

// Bash splits "--wait=5s" at the equals sign, and addresses at their colons.
constexpr char kBashScript[] = R"sh(# bash completion for holdfast
_holdfast() {
  local current=${COMP_WORDS[COMP_CWORD]} option=${COMP_WORDS[COMP_CWORD - 1]} command='' words='' i
  for ((i = 1; i < COMP_CWORD; i++)); do
    if [[ ${COMP_WORDS[i]} == -- ]]; then
      if [[ $command == run ]] && ((i + 1 == COMP_CWORD)); then
        mapfile -t COMPREPLY < <(compgen -c -- "$current")
      else
        compopt -o default 2>/dev/null
      fi
      return 0
    fi
    case $command/${COMP_WORDS[i - 1]}/${COMP_WORDS[i]} in
      /=/* @GLOBAL_VALUES@) ;;
      @COMMAND_PATTERNS@) command=${COMP_WORDS[i]} ;;
    esac
  done
  if [[ $current == = ]]; then current=''; fi
  if [[ $option == = ]]; then option=${COMP_WORDS[COMP_CWORD - 2]}; fi
  case $command/$option in
@VALUE_CASES@    *)
      case $command/$current in
@WORD_CASES@      esac
      ;;
  esac
  mapfile -t COMPREPLY < <(compgen -W "$words" -- "$current")
}
complete -F _holdfast holdfast
)sh";

constexpr char kZshScript[] = R"sh(#compdef holdfast
_holdfast() {
  local curcontext=$curcontext state state_descr line
  local -A opt_args
  local -a global=(@GLOBAL@
  ) subcommands=(@COMMANDS@
  )
  _arguments -C $global '(-)1: :->command' '(-)*:: :->arguments' && return
  if [[ $state == command ]]; then
    _describe command subcommands
    return
  fi
  local -i mark=${words[(i)--]}
  if [[ $words[1] == run ]] && ((mark < CURRENT)); then
    shift mark words
    ((CURRENT -= mark))
    _normal
    return
  fi
  case $words[1] in
@CASES@  esac
}
if [[ $funcstack[1] == _holdfast ]]; then _holdfast "$@"; else compdef _holdfast holdfast; fi
)sh";

bool IsPositional(const OptionSpec& option) { return !absl::StartsWith(option.name, "-"); }

// The values that an option allows, between spaces; empty if it takes any.
std::string ChoicesOf(const OptionSpec& option) {
  if (!absl::StrContains(option.value, '|')) return "";
  return absl::StrReplaceAll(option.value, {{"|", " "}});
}

// A command's own options. Each has a --help, which the program's options already offer.
std::vector<OptionSpec> OwnOptions(const CommandSpec& command) {
  std::vector<OptionSpec> options = command.options;
  std::erase_if(options, [](const OptionSpec& option) { return option.name == "--help"; });
  return options;
}

// Adds what completes an option's value to `cases`, and returns the options' names.
std::string BashOptions(const std::string& command, const std::vector<OptionSpec>& options,
                        std::string* cases) {
  std::string names;
  for (const OptionSpec& option : options) {
    if (IsPositional(option)) continue;
    StrAppend(&names, " ", option.name);
    if (option.value.empty()) continue;
    StrAppend(cases, "    ", command, "/", option.name, ") ",
              option.value == "FILE" ? "compopt -o default 2>/dev/null; return 0"
                                     : StrCat("words=", Quote(ChoicesOf(option))),
              " ;;\n");
  }
  return names;
}

std::string BashScript(const CommandSpec& program) {
  std::string global_values;
  for (const OptionSpec& option : program.options) {
    if (!option.value.empty()) StrAppend(&global_values, "| /", option.name, "/* ");
  }
  std::string value_cases;
  std::string word_cases;
  std::vector<std::string> names;
  const std::string global = BashOptions("*", program.options, &value_cases);
  for (const CommandSpec& command : program.commands) {
    names.push_back(command.name);
    const std::string own = BashOptions(command.name, OwnOptions(command), &value_cases);
    StrAppend(&word_cases, "        ", command.name, "/-*) words='", own, global, "' ;;\n");
    for (const OptionSpec& option : command.options) {
      if (!IsPositional(option) || ChoicesOf(option).empty()) continue;
      StrAppend(&word_cases, "        ", command.name, "/*) words='", ChoicesOf(option), "' ;;\n");
    }
  }
  StrAppend(&word_cases, "        /-*) words='", global, "' ;;\n        /*) words='",
            absl::StrJoin(names, " "), "' ;;\n");
  return absl::StrReplaceAll(kBashScript,
                             {{"@GLOBAL_VALUES@", global_values},
                              {"@COMMAND_PATTERNS@", "/*/" + absl::StrJoin(names, " | /*/")},
                              {"@VALUE_CASES@", value_cases},
                              {"@WORD_CASES@", word_cases}});
}

// One argument of _arguments.
std::string ZshOption(const OptionSpec& option) {
  const std::string help =
      absl::StrReplaceAll(option.help, {{"[", "\\["}, {"]", "\\]"}, {":", "\\:"}});
  std::string action = option.value == "FILE" ? "_files" : "()";
  if (!ChoicesOf(option).empty()) action = StrCat("(", ChoicesOf(option), ")");
  if (IsPositional(option)) return Quote(StrCat(":", help, ":", action));
  if (option.value.empty()) return Quote(StrCat(option.name, "[", help, "]"));
  const char* const repeats = absl::StrContains(option.help, "repeatable") ? "*" : "";
  return Quote(StrCat(repeats, option.name, "=[", help, "]:", option.value, ":", action));
}

std::string ZshScript(const CommandSpec& program) {
  std::string global;
  std::string commands;
  std::string cases;
  for (const OptionSpec& option : program.options) StrAppend(&global, "\n    ", ZshOption(option));
  for (const CommandSpec& command : program.commands) {
    StrAppend(&commands, "\n    ", Quote(StrCat(command.name, ":", command.help)));
    StrAppend(&cases, "    ", command.name, ") _arguments $global");
    for (const OptionSpec& option : OwnOptions(command)) {
      StrAppend(&cases, " \\\n      ", ZshOption(option));
    }
    StrAppend(&cases, " ;;\n");
  }
  return absl::StrReplaceAll(kZshScript,
                             {{"@GLOBAL@", global}, {"@COMMANDS@", commands}, {"@CASES@", cases}});
}

std::string FishOption(const std::string& condition, const OptionSpec& option) {
  std::string line = StrCat("complete -c holdfast", condition);
  if (!IsPositional(option)) StrAppend(&line, " -l ", option.name.substr(2));
  if (!IsPositional(option) && !option.value.empty()) {
    StrAppend(&line, option.value == "FILE" ? " -r -F" : " -x");
  }
  if (!ChoicesOf(option).empty()) {
    StrAppend(&line, " -a ", Quote(ChoicesOf(option)));
  } else if (IsPositional(option)) {
    return "";
  }
  return StrCat(line, " -d ", Quote(option.help), "\n");
}

std::string FishScript(const CommandSpec& program) {
  std::string global;
  for (const OptionSpec& option : program.options) {
    StrAppend(&global, " ", option.name.substr(2), option.value.empty() ? "" : "=");
  }
  std::string script = absl::Substitute(R"sh(# fish completion for holdfast
function __holdfast_command_is -a name
    set -l words (commandline -opc)
    contains -- -- $$words; and return 1
    argparse --stop-nonopt --ignore-unknown$0 -- $$words[2..-1] 2>/dev/null; or return 1
    test "$$argv[1]" = "$$name"
end
function __holdfast_wrapped_command
    set -l words (commandline -opc) (commandline -ct)
    set -l mark (contains -i -- -- $$words[1..-2]); or return
    complete -C (string join ' ' -- (string escape -- $$words[(math $$mark + 1)..-1]))
end
complete -c holdfast -f -a '(__holdfast_wrapped_command)'
)sh",
                                        global);
  for (const OptionSpec& option : program.options) StrAppend(&script, FishOption("", option));
  for (const CommandSpec& command : program.commands) {
    StrAppend(&script, "complete -c holdfast -n __holdfast_command_is -a ", command.name, " -d ",
              Quote(command.help), "\n");
    const std::string condition = StrCat(" -n '__holdfast_command_is ", command.name, "'");
    for (const OptionSpec& option : OwnOptions(command)) {
      StrAppend(&script, FishOption(condition, option));
    }
  }
  return script;
}

}  // namespace

int Execute(const GlobalOptions& /*global*/, const CompletionOptions& options) {
  const auto script = options.shell == "bash"  ? BashScript
                      : options.shell == "zsh" ? ZshScript
                                               : FishScript;
  std::cout << script(options.program) << std::flush;
  return kExitOk;
}

}  // namespace holdfast::cli
