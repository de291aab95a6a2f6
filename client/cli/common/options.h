// SPDX-License-Identifier: Apache-2.0
//
// The command line, as people type it, and what it means. Each option is
// defined once, in options.cc or lock_options.cc; help and errors come from there.
#pragma once

#include <iosfwd>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "absl/time/time.h"
#include "client/cli/common/command_spec.h"
#include "client/cli/common/mode.h"
#include "client/lib/endpoint.h"

namespace holdfast::cli {

// A global option, and where its value came from.
struct Setting {
  std::string name;    // "address"
  std::string value;   // never a secret
  std::string source;  // "--address", "HOLDFAST_ADDRESS", a file's path, or "default"
};

// Before or after the command's name.
struct GlobalOptions {
  std::string program = "holdfast";  // as it was called, for lines that people copy
  std::string address;               // one daemon, or a comma-separated list
  bool has_address = false;          // by a flag or a variable
  client::TlsOptions tls;
  client::AuthOptions auth;
  std::string ns;  // empty: the daemon's default namespace
  bool json = false;
  std::vector<Setting> settings;      // the address, the namespace, and all others that are set
  std::vector<std::string> warnings;  // about the configuration file
};

// What `run` does to the command when the lock is lost.
enum class OnLost {
  kTerm,      // TERM, then KILL, all before the lock's validity ends
  kKill,      // KILL
  kContinue,  // nothing but saying so
};

// Of a lock that is held in a session.
struct LockOptions {
  std::string key;
  std::vector<std::string> more_keys;  // to be held together with it
  ModeOptions mode;
  bool has_slots = false;  // with its permit, it takes one of as many numbered mutexes
  absl::Duration wait = absl::Seconds(5);  // may be infinite
  std::optional<absl::Duration> lease;  // nullopt: the daemon's, 30s unless its --max-lease is less
  absl::Duration max_hold;              // 0: no limit; a backup may take its time
  absl::Duration at_least;
  std::optional<absl::Duration> reconnect_grace;  // 0: like release_on_disconnect
  bool release_on_disconnect = false;
  OnLost on_lost = OnLost::kTerm;
  bool quiet = false;
  std::optional<std::string> note;  // nullopt: user@host, pid and program
};

struct RunOptions : LockOptions {
  absl::Duration kill_after = absl::InfiniteDuration();
  int retry = 0;
  int conflict_exit_code = 124;
  std::vector<std::string> command;
};

struct AcquireOptions {
  std::string key;
  std::vector<std::string> more_keys;
  ModeOptions mode;
  std::string owner;  // empty: the daemon makes one
  absl::Duration wait;
  std::optional<absl::Duration> lease;  // as in RunOptions
  absl::Duration max_hold;
  std::string note;
};

struct RenewOptions {
  std::string key;
  std::string owner;
  std::string hold_id;
  std::optional<absl::Duration> lease;  // nullopt: the hold's own
};

struct ReleaseOptions {
  std::string key;
  std::string owner;
  std::string hold_id;
};

// It has a state file, a descriptor or both.
struct HoldOptions : LockOptions {
  std::string state_file;
  int fd = -1;
};

struct CheckOptions {
  std::string state_file;
};

// `release --state-file`.
struct ReleaseHeldOptions {
  std::string state_file;
};

struct InspectOptions {
  std::string key;
  bool history = false;
};

struct ListOptions {
  std::string prefix;
};

struct WatchOptions {
  std::string prefix;
};

struct PingOptions {};

struct WhoAmIOptions {};

struct DoctorOptions {
  std::string key;  // empty: no key is checked
};

struct TopOptions {
  std::string prefix;
  absl::Duration interval = absl::Seconds(1);
  bool once = false;
};

struct CompletionOptions {
  std::string shell;  // bash, zsh or fish
  CommandSpec program;
};

struct BenchOptions {
  int seconds = 5;
};

struct CheckTokenOptions {
  std::string key;
  int64_t token = 0;
};

struct SessionsOptions {};

struct DaemonsOptions {};

struct CloseSessionOptions {
  std::string session_id;
  std::string note;
};

struct ForceReleaseOptions {
  std::string key;
  std::string hold_id;  // empty: all of the key
  bool immediate = false;
  std::string note;
};

struct EndGraceOptions {
  std::string note;
};

struct DrainOptions {
  std::optional<absl::Duration> limit;  // none: the daemon's own
  std::string note;
};

struct CommandLine {
  GlobalOptions global;
  std::variant<RunOptions, AcquireOptions, RenewOptions, ReleaseOptions, InspectOptions,
               ListOptions, WatchOptions, PingOptions, WhoAmIOptions, DoctorOptions, TopOptions,
               CompletionOptions, CheckTokenOptions, SessionsOptions, DaemonsOptions,
               CloseSessionOptions, ForceReleaseOptions, DrainOptions, EndGraceOptions,
               BenchOptions, HoldOptions, CheckOptions, ReleaseHeldOptions>
      command;
};

// `arguments` without the program's name. Where there is nothing to do but to
// exit (help, wrong usage), says why and answers the exit code. Reads
// HOLDFAST_ADDRESS, HOLDFAST_NAMESPACE, HOLDFAST_OWNER and HOLDFAST_HOLD_ID
// where their options are not given, and then the configuration file.
std::variant<CommandLine, int> ParseCommandLine(std::vector<std::string> arguments,
                                                std::ostream& out, std::ostream& err);

}  // namespace holdfast::cli
