// SPDX-License-Identifier: Apache-2.0
//
// What holdfastd can be told, and how: by flag, by environment variable, in a YAML file, or not at
// all, in this order of precedence. Each option is defined once, in option_table.cc; flags,
// variables, file keys, --help and --print-config all come from there.
//
//   --max-lease=30s     HOLDFAST_MAX_LEASE=30s     max-lease: 30s
//
// Where a flag is given twice, the last one counts; a repeatable option collects them, and replaces
// all that a weaker source said. An empty variable counts as unset.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "absl/types/span.h"
#include "server/config/connection_limits.h"
#include "server/process/log.h"
#include "src/base/limits.h"
#include "src/base/names.h"
#include "src/engine/engine.h"

namespace holdfast::server {

// A job whose last success the metrics report.
struct MonitoredJob {
  static constexpr size_t kMaxJobs = 100;
  static constexpr absl::Duration kMaxInterval = absl::Hours(34 * 24);

  KeyName name;
  absl::Duration interval;  // the longest time from one success to the next
};

struct Options {
  // "127.0.0.1:7420", "[::1]:7420", "unix:///run/holdfast/holdfast.sock"; port 0: any free one.
  std::vector<std::string> listen = {"127.0.0.1:7420"};
  std::string http;   // like one of `listen`; empty: none
  std::string admin;  // HOST:PORT; empty: none
  bool console_forwarded = false;
  // Of TCP listeners; empty: none.
  std::string tls_cert;
  std::string tls_key;
  std::string tls_client_ca;
  bool tls_client_optional = false;
  std::string policy;  // empty: everything is allowed
  std::string store = "memory:";
  bool require_shared_store = false;
  std::string default_namespace = "default";
  std::string redis_prefix = "holdfast:";
  absl::Duration max_lease = limits::kDefaultMaxLease;
  absl::Duration session_lease = limits::kDefaultLease;
  absl::Duration default_max_hold = limits::kDefaultMaxHold;  // 0: none
  bool default_fifo = false;
  bool per_request_limits = false;
  bool no_grace = false;
  bool empty_state_grace = false;  // else: no state means a new life
  bool roster = true;              // the daemons may end a grace period by themselves
  size_t acked_replicas = 0;       // that must have a grant before it counts
  bool behind_proxy = false;
  size_t max_unsent_bytes = limits::kDefaultMaxUnsentBytes;
  size_t max_calls_per_connection = limits::kDefaultMaxCallsPerConnection;
  size_t max_cancels_per_second = CancelBounds().per_second;
  size_t max_waiters = limits::kDefaultMaxWaiters;
  size_t max_waiters_per_session = limits::kDefaultMaxWaitersPerSession;
  size_t max_holds = limits::kDefaultMaxHolds;
  size_t max_holds_per_session = limits::kDefaultMaxHoldsPerSession;
  size_t max_sessionless_holds = limits::kDefaultMaxHolds;
  std::vector<engine::ReleaseDelay> release_delays;
  std::vector<MonitoredJob> monitored_jobs;
  LogLevel log_level = LogLevel::kInfo;
  LogFormat log_format = LogFormat::kText;
  absl::Duration drain_limit = absl::Seconds(10);
  absl::Duration drain_linger = absl::Milliseconds(250);
  absl::Duration startup_wait = absl::InfiniteDuration();
  std::string startup_marker;  // empty: none

  // Not in the file: where it is, and what to do instead of serving.
  std::string config;
  bool exit_on_stdin_close = false;
  bool check_config = false;
  bool check_policy = false;
  bool check_store = false;
  bool print_config = false;
  bool print_schema = false;
  bool version = false;
  bool help = false;
};

// Looks a variable up; nullopt: not set.
using Environment = std::function<std::optional<std::string>(const std::string& name)>;

// The machine's environment.
std::optional<std::string> ProcessEnvironment(const std::string& name);

// Puts the sources together. `arguments` is the command line without the program. Errors are
// INVALID_ARGUMENT with one line for people: where it stands, the value, what is allowed. With
// --help or --version nothing but the flags is read.
absl::StatusOr<Options> LoadOptions(const std::vector<std::string>& arguments,
                                    const Environment& environment);

// Of the variables with these names, those that were meant to be an option's, with a line for
// people each. What is like none of them may be somebody else's: Kubernetes sets HOLDFAST_PORT for
// a service of our name.
std::vector<std::string> MisspeltVariables(absl::Span<const std::string> names);

// The names of the options, without log-level, that differ: what counts only after a restart.
std::vector<std::string> ChangedOptions(const Options& before, const Options& now);

// What --help prints.
std::string HelpText();

// The options as a YAML file that gives these options again, except that passwords are masked.
std::string PrintConfig(const Options& options);

}  // namespace holdfast::server
