// SPDX-License-Identifier: Apache-2.0
#include "client/cli/common/options.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <utility>

#include "absl/status/status.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "client/cli/common/advice.h"
#include "client/cli/common/config_file.h"
#include "client/cli/common/exit_codes.h"
#include "client/cli/common/lock_options.h"
#include "client/cli/common/option_definer.h"
#include "client/lib/endpoint.h"
#include "src/base/durations.h"
#include "src/base/empty_values.h"
#include "src/base/limits.h"
#include "src/base/names.h"
#include "src/base/status.h"
#include "src/base/version.h"

namespace holdfast::cli {
namespace {

constexpr int kMaxBenchSeconds = 3600;
constexpr absl::Duration kMinTopInterval = absl::Milliseconds(100);

constexpr char kAbout[] =
    "Command-line client of the Holdfast distributed lock service.\n"
    "\n"
    "Example: holdfast run nightly-backup -- backup.sh";

constexpr char kFooter[] =
    "Durations are written as 250ms, 5s, 3m or 1h.\n"
    "\n"
    "Exit codes of run: the command's own (128+N after signal N); 124 lock busy or wait timed\n"
    "out; 125 lock lost; 126 command not executable; 127 command not found; 69 daemon\n"
    "unavailable; 77 denied by the policy; 64 usage error.";

// HOLDFAST_TLS_CA for --tls-ca.
std::string VariableOf(absl::string_view flag) {
  std::string variable = absl::StrCat("HOLDFAST_", absl::AsciiStrToUpper(flag.substr(2)));
  std::ranges::replace(variable, '-', '_');
  return variable;
}

void DefineGlobal(CLI::App* app, GlobalOptions* to) {
  to->address = client::kDefaultAddress;
  app->add_option("--address", to->address,
                  "daemon address: HOST:PORT, unix:///path or a comma-separated list (default "
                  "127.0.0.1:7420)")
      ->type_name("ADDR")
      ->envname("HOLDFAST_ADDRESS");
  const auto tls = [app](const char* option, std::string* file, const char* help) {
    return app->add_option(option, *file, help)->type_name("FILE")->envname(VariableOf(option));
  };
  tls("--tls-ca", &to->tls.ca, "CA bundle used to verify the daemon; enables TLS");
  tls("--tls-cert", &to->tls.cert, "client certificate for mutual TLS");
  tls("--tls-key", &to->tls.key, "private key of the client certificate");
  tls("--tls-server-name", &to->tls.server_name,
      "name expected in the daemon's certificate (default: the host)")
      ->type_name("NAME");
  app->add_option(
         "--auth-token", to->auth.token,
         "bearer token; prefer the variable or a file, because other users can see arguments")
      ->type_name("TOKEN")
      ->envname("HOLDFAST_AUTH_TOKEN");
  app->add_option("--auth-token-file", to->auth.token_file,
                  "file with the bearer token, read for each call; overrides HOLDFAST_AUTH_TOKEN")
      ->type_name("FILE")
      ->envname("HOLDFAST_AUTH_TOKEN_FILE");
  app->add_option("--namespace", to->ns, "key namespace (default: the daemon's)")
      ->type_name("NAME")
      ->envname("HOLDFAST_NAMESPACE")
      ->check(Definer::Check([](const std::string& text) { return CheckNamespace(text); }));
  app->add_option("--config",
                  "file with defaults for these variables (default /etc/holdfast/cli.conf)")
      ->type_name("FILE")
      ->envname("HOLDFAST_CLI_CONFIG");
  app->add_flag("--json", to->json,
                "print results and errors as JSON Lines, but usage errors as text");
}

bool HasOption(const std::vector<std::string>& arguments, absl::string_view option) {
  return std::any_of(
      arguments.begin(), std::find(arguments.begin(), arguments.end(), "--"),
      [&](absl::string_view word) { return word.substr(0, word.find('=')) == option; });
}

void DefineCheckToken(CLI::App* app, CheckTokenOptions* to) {
  Definer(app).Key(&to->key);
  app->add_option("TOKEN", to->token, "fencing token to check")
      ->type_name("")
      ->required()
      ->check(WholeNumber(1, limits::kMaxToken));
  app->footer("Exits with 0 if the key is held under this token, otherwise with 125.");
}

void DefineDoctor(CLI::App* app, DoctorOptions* to) {
  Definer(app).Key(&to->key)->required(false)->description("also check this lock");
  app->footer("Changes nothing. Exits with 0, with 1 after a warning, or with 2 after an error.");
}

void DefineTop(CLI::App* app, TopOptions* to) {
  app->add_option("PREFIX", to->prefix, "key prefix to match");
  Definer(app)
      .Duration("--interval", &to->interval, "time between refreshes (default 1s)")
      ->check(Definer::Check([](const std::string& text) {
        const auto interval = ParseDuration(text, "--interval");
        return interval.ok() && (*interval < kMinTopInterval || *interval > absl::Hours(1))
                   ? absl::InvalidArgumentError("must be from 100ms to 1h")
                   : absl::OkStatus();
      }));
  app->add_flag("--once", to->once, "print one sample and exit; implied without a terminal");
  app->footer("Keys: q quits, Tab shows sessions, w waiters, s sorts, / filters, arrows scroll.");
}

void DefineCompletion(CLI::App* app, CompletionOptions* to) {
  Definer(app)
      .Text("SHELL", &to->shell, "shell to complete in", "bash|zsh|fish")
      ->required()
      ->check(CLI::IsMember({"bash", "zsh", "fish"}).description(""));
  app->footer("Example: `source <(holdfast completion bash)`");
}

void DefineBench(CLI::App* app, BenchOptions* to) {
  app->add_option("--seconds", to->seconds, "duration of the benchmark (default 5)")
      ->type_name("N")
      ->check(WholeNumber(1, kMaxBenchSeconds));
  app->footer("Puts one client's full load on the daemon and its store, using its own keys.");
}

void DefineInspect(CLI::App* app, InspectOptions* to) {
  Definer(app).Key(&to->key);
  app->add_flag("--history", to->history,
                "also list the key's recent events, and its jobs and losses at all daemons");
}

void DefineCloseSession(CLI::App* app, CloseSessionOptions* to) {
  Definer define(app);
  define.Text("SESSION", &to->session_id, "session id shown by `holdfast sessions`", "")
      ->required()
      ->check(Definer::Check([](const std::string& text) {
        return CheckId(text, "session id", limits::kMaxSessionIdBytes);
      }));
  define.Note([to](std::string text) { to->note = std::move(text); },
              "reason to record in the daemon's audit log");
}

void DefineDrain(CLI::App* app, DrainOptions* to) {
  Definer(app).Duration("--limit", &to->limit,
                        "how long to wait for holders (default: the daemon's --drain-limit)");
  Definer(app).Note([to](std::string text) { to->note = std::move(text); },
                    "reason to record in the daemon's audit log");
  app->footer("Equivalent to SIGTERM. Returns without waiting for the daemon to exit.");
}

void DefineEndGrace(CLI::App* app, EndGraceOptions* to) {
  Definer(app).Note([to](std::string text) { to->note = std::move(text); },
                    "reason to record in the daemon's audit log");
  app->footer(
      "Use it only if no lock that the store may have lost is still in use.\n"
      "Such a lock can get a second holder.");
}

void DefineForceRelease(CLI::App* app, ForceReleaseOptions* to) {
  Definer define(app);
  define.Key(&to->key);
  define
      .Text("--hold-id", &to->hold_id, "release only this hold, as shown by inspect --json", "ID")
      ->check(Definer::Check([](const std::string& text) {
        return CheckId(text, "hold id", limits::kMaxHoldIdBytes);
      }));
  app->add_flag("--immediate", to->immediate,
                "do not wait for the holder to stop; it may overlap with the next holder");
  define.Note([to](std::string text) { to->note = std::move(text); },
              "reason to record in the daemon's audit log and the key's history");
  app->footer(
      "Exits with 124 if only --immediate can free the key: during a minimum hold or release\n"
      "delay, or if another lock library holds it.");
}

// The names of all commands.
std::vector<std::string> CommandNames(const CLI::App& app) {
  std::vector<std::string> names;
  for (const CLI::App* const command : app.get_subcommands([](const CLI::App*) { return true; })) {
    names.push_back(command->get_name());
  }
  return names;
}

// Those of the program and of the command that was chosen.
std::vector<std::string> OptionNames(const CLI::App& app) {
  std::vector<std::string> names;
  for (const CLI::Option* const option : app.get_options()) names.push_back(option->get_name());
  for (const CLI::App* const command : app.get_subcommands()) {
    for (const CLI::Option* const option : command->get_options()) {
      if (option->get_name() != "--help") names.push_back(option->get_name());
    }
  }
  return names;
}

// Gives the global options that have neither a flag nor a variable their value from the file, and
// notes the source of each.
absl::Status ApplyConfigFile(CLI::App& app, const std::vector<std::string>& arguments,
                             GlobalOptions& global, std::ostream& err) {
  const CLI::Option* const config = app.get_option("--config");
  const CLI::Option* const token = app.get_option("--auth-token");
  const std::string path = config->count() > 0 ? config->as<std::string>() : kDefaultConfigFile;
  const std::vector<CLI::Option*> options = app.get_options([&](const CLI::Option* option) {
    return option != config && option->get_items_expected_max() > 0;
  });
  std::vector<ConfigVariable> variables;
  for (const CLI::Option* const option : options) {
    variables.push_back({.name = VariableOf(option->get_name()),
                         .is_path = absl::StartsWith(option->get_type_name(), "FILE"),
                         .is_secret = option == token});
  }
  auto file = ReadConfigFile(path, /*required=*/config->count() > 0, variables);
  if (absl::IsUnknown(file.status())) {  // as after installing the daemon's package of 0.3.0
    err << "holdfast: warning: " << file.status().message() << "\n";
    file.emplace();
  }
  if (!file.ok()) return file.status();
  global.warnings = file->warnings;
  for (CLI::Option* const option : options) {
    const std::string flag = option->get_name();
    const auto value = file->values.find(VariableOf(flag));
    std::string source = HasOption(arguments, flag) ? flag : VariableOf(flag);
    // A token file would override the token, which ranks higher here.
    const bool is_outranked = flag == "--auth-token-file" && token->count() > 0;
    if (option->count() == 0 && value != file->values.end() && !is_outranked) {
      source = path;
      try {
        option->add_result(value->second)->run_callback();
      } catch (const CLI::ParseError& error) {
        return absl::InvalidArgumentError(absl::StrCat(path, ": ", error.what()));
      }
    }
    if (option->count() > 0) {
      global.settings.push_back(
          {flag.substr(2), option == token ? "(hidden)" : option->results().back(), source});
    } else if (flag == "--address" || flag == "--namespace") {
      global.settings.push_back(
          {flag.substr(2), flag == "--address" ? global.address : "", "default"});
    }
  }
  return absl::OkStatus();
}

// Everything behind the first `--`; `arguments` keeps what is before it. nullopt: there is none.
std::optional<std::vector<std::string>> TakeCommand(std::vector<std::string>& arguments) {
  const auto mark = std::find(arguments.begin(), arguments.end(), "--");
  if (mark == arguments.end()) return std::nullopt;
  std::vector<std::string> command(mark + 1, arguments.end());
  arguments.erase(mark, arguments.end());
  return command;
}

bool LacksHold(const CLI::App& command) {
  return command.count("KEY") > 0 &&
         (command.count("--owner") == 0 || command.count("--hold-id") == 0);
}

int Complain(std::ostream& err, const std::string& what, const std::string& about) {
  err << "holdfast: " << what << "\nSee `holdfast " << about << (about.empty() ? "" : " ")
      << "--help`.\n";
  return kExitUsage;
}

}  // namespace

std::variant<CommandLine, int> ParseCommandLine(std::vector<std::string> arguments,
                                                std::ostream& out, std::ostream& err) {
  CommandLine line;
  RunOptions run;
  HoldOptions hold;
  CheckOptions check;
  ReleaseHeldOptions release_held;
  AcquireOptions acquire;
  RenewOptions renew;
  ReleaseOptions release;
  InspectOptions inspect;
  ListOptions list;
  WatchOptions watch;
  DoctorOptions doctor;
  TopOptions top;
  CompletionOptions completion;
  CheckTokenOptions check_token;
  CloseSessionOptions close_session;
  ForceReleaseOptions force_release;
  DrainOptions drain;
  EndGraceOptions end_grace;
  BenchOptions bench;

  CLI::App app(kAbout, "holdfast");
  app.require_subcommand(1);
  app.footer(kFooter);
  app.set_version_flag("--version", VersionAndCommit());
  DefineGlobal(&app, &line.global);
  const auto command = [&](const char* name, const char* help) {
    return app.add_subcommand(name, help)->fallthrough();
  };
  CLI::App* const run_app = command("run", "run a command under a lock");
  DefineRun(run_app, &run);
  CLI::App* const hold_app =
      command("hold", "acquire a lock and keep it in the background, for a script or CI job");
  DefineHold(hold_app, &hold);
  CLI::App* const check_app = command("check", "check that a lock from hold is still held");
  DefineCheck(check_app, &check);
  CLI::App* const acquire_app =
      command("acquire", "acquire a sessionless lock, which you renew and release yourself");
  DefineAcquire(acquire_app, &acquire);
  CLI::App* const renew_app = command("renew", "extend the lease of a sessionless lock");
  DefineRenew(renew_app, &renew);
  CLI::App* const release_app = command("release", "release a lock from acquire or hold");
  const bool has_state_file = HasOption(arguments, "--state-file");
  DefineRelease(release_app, &release, &release_held, has_state_file);
  CLI::App* const inspect_app = command("inspect", "show a lock's holders and waiters");
  DefineInspect(inspect_app, &inspect);
  CLI::App* const list_app = command("ls", "list held locks");
  list_app->add_option("PREFIX", list.prefix, "key prefix to match");
  CLI::App* const watch_app = command("watch", "stream lock events");
  watch_app->add_option("PREFIX", watch.prefix, "key prefix to match");
  watch_app->footer(
      "Covers all daemons on the store. A `gap` line means that events may be missing.");
  CLI::App* const top_app = command("top", "show locks and sessions, refreshed live");
  DefineTop(top_app, &top);
  CLI::App* const doctor_app = command("doctor", "check the daemon, its store and a lock");
  DefineDoctor(doctor_app, &doctor);
  CLI::App* const check_token_app =
      command("check-token", "check whether a fencing token is current");
  DefineCheckToken(check_token_app, &check_token);
  CLI::App* const daemons_app = command("daemons", "list the daemons on the store");
  CLI::App* const sessions_app = command("sessions", "list the daemon's sessions");
  CLI::App* const close_session_app =
      command("close-session", "close a session and release its locks");
  DefineCloseSession(close_session_app, &close_session);
  CLI::App* const force_release_app = command("force-release", "release another client's lock");
  DefineForceRelease(force_release_app, &force_release);
  CLI::App* const drain_app = command("drain", "shut the daemon down gracefully");
  DefineDrain(drain_app, &drain);
  CLI::App* const end_grace_app = command("end-grace", "end the store's grace period now");
  DefineEndGrace(end_grace_app, &end_grace);
  CLI::App* const ping_app = command("ping", "check that the daemon can grant locks");
  CLI::App* const whoami_app = command("whoami", "show your identity, rights and quotas");
  CLI::App* const bench_app = command("bench", "measure lock latency and throughput");
  DefineBench(bench_app, &bench);
  CLI::App* const completion_app = command("completion", "print a shell completion script");
  DefineCompletion(completion_app, &completion);

  const std::vector<std::string> names = CommandNames(app);
  const std::string chosen =
      FirstWord(arguments, {"--address", "--namespace", "--tls-ca", "--tls-cert", "--tls-key",
                            "--tls-server-name", "--auth-token", "--auth-token-file", "--config"});
  if (chosen == "help") {
    arguments.erase(std::ranges::find(arguments, chosen));
    arguments.emplace_back("--help");
    return ParseCommandLine(std::move(arguments), out, err);
  }
  if (!chosen.empty() && chosen != "--" &&
      std::find(names.begin(), names.end(), chosen) == names.end()) {
    return Complain(err, UnknownCommand(chosen, names), "");
  }
  // To the other commands `--` says that what follows are names, even with a dash in front.
  const bool marked = std::find(arguments.begin(), arguments.end(), "--") != arguments.end();
  std::optional<std::vector<std::string>> behind_mark;
  if (chosen == "run") behind_mark = TakeCommand(arguments);
  arguments = SplitEmptyValues(arguments);
  if (HasOption(arguments, "--auth-token")) app.get_option("--auth-token-file")->envname("");
  try {
    app.parse(std::vector(arguments.rbegin(), arguments.rend()));  // as CLI11 wants it
  } catch (const CLI::Success& help) {
    return app.exit(help, out, err);
  } catch (const CLI::ParseError& error) {
    const bool is_missing =
        error.get_exit_code() == static_cast<int>(CLI::ExitCodes::RequiredError);
    std::string advice =
        WhatToType(chosen, OptionNames(app), arguments, app.remaining(true), marked);
    const bool lacks_hold = (renew_app->parsed() && LacksHold(*renew_app)) ||
                            (release_app->parsed() && !has_state_file && LacksHold(*release_app));
    if (advice.empty() && is_missing && lacks_hold) advice = WhereToFindTheHold(chosen);
    return Complain(err, absl::StrCat(error.what(), advice.empty() ? "" : "\n", advice), chosen);
  }
  line.global.has_address = app.count("--address") > 0;
  if (const absl::Status read = ApplyConfigFile(app, arguments, line.global, err); !read.ok()) {
    return Complain(err, std::string(read.message()), "");
  }
  if (run_app->parsed()) {
    if (!behind_mark.has_value() || behind_mark->empty()) {
      return Complain(err, "run needs a command: holdfast run KEY -- COMMAND...", "run");
    }
    run.command = *std::move(behind_mark);
    line.command = std::move(run);
    return line;
  }
  if (acquire_app->parsed()) line.command = std::move(acquire);
  if (renew_app->parsed()) line.command = std::move(renew);
  if (release_app->parsed()) line.command = std::move(release);
  if (release_app->parsed() && has_state_file) line.command = std::move(release_held);
  if (hold_app->parsed()) line.command = std::move(hold);
  if (check_app->parsed()) line.command = std::move(check);
  if (inspect_app->parsed()) line.command = std::move(inspect);
  if (list_app->parsed()) line.command = std::move(list);
  if (watch_app->parsed()) line.command = std::move(watch);
  if (top_app->parsed()) line.command = std::move(top);
  if (doctor_app->parsed()) line.command = std::move(doctor);
  if (completion_app->parsed()) line.command = CompletionOptions{completion.shell, SpecOf(app)};
  if (ping_app->parsed()) line.command = PingOptions();
  if (whoami_app->parsed()) line.command = WhoAmIOptions();
  if (check_token_app->parsed()) line.command = std::move(check_token);
  if (daemons_app->parsed()) line.command = DaemonsOptions();
  if (sessions_app->parsed()) line.command = SessionsOptions();
  if (close_session_app->parsed()) line.command = std::move(close_session);
  if (force_release_app->parsed()) line.command = std::move(force_release);
  if (drain_app->parsed()) line.command = drain;
  if (end_grace_app->parsed()) line.command = end_grace;
  if (bench_app->parsed()) line.command = bench;
  return line;
}

}  // namespace holdfast::cli
