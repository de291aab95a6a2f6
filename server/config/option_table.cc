// SPDX-License-Identifier: Apache-2.0
#include "server/config/option_table.h"

#include <unistd.h>

#include <array>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "server/config/byte_size.h"
#include "server/config/store_factory.h"
#include "server/config/store_spelling.h"
#include "src/base/count_text.h"
#include "src/base/durations.h"
#include "src/base/limits.h"
#include "src/base/names.h"
#include "src/base/status.h"

namespace holdfast::server {
namespace {

constexpr absl::Duration kMaxDrainLimit = absl::Hours(24);
constexpr absl::Duration kMaxStartupWait = absl::Hours(24);
constexpr size_t kMaxPrefixBytes = 128;
constexpr size_t kMaxAckedReplicas = 100;

absl::Status NotAllowed(absl::string_view rule) { return absl::InvalidArgumentError(rule); }

absl::Status SetSwitch(absl::string_view value, bool& to) {
  to = absl::EqualsIgnoreCase(value, "on");
  if (!to && !absl::EqualsIgnoreCase(value, "off") && !absl::SimpleAtob(value, &to))
    return NotAllowed("on, off, true or false");
  return absl::OkStatus();
}

// A duration within bounds; also 0 where that has a meaning of its own.
absl::Status SetDuration(absl::string_view value, absl::Duration min, absl::Duration max,
                         absl::string_view zero_means, absl::Duration& to) {
  const absl::StatusOr<absl::Duration> parsed = ParseDuration(value, "");
  const bool zero = parsed.ok() && *parsed == absl::ZeroDuration() && !zero_means.empty();
  if (!zero && (!parsed.ok() || *parsed < min || *parsed > max)) {
    std::string rule = absl::StrCat("a duration from ", DurationText(min), " to ",
                                    DurationText(max), ", such as 250ms, 5s, 3m or 1h");
    if (!zero_means.empty()) absl::StrAppend(&rule, "; 0: ", zero_means);
    return NotAllowed(rule);
  }
  to = *parsed;
  return absl::OkStatus();
}

// Expands ":7420" (all interfaces) and "unix:/path".
std::string CanonicalAddress(absl::string_view text) {
  if (text.rfind(':') == 0) {
    const bool has_ipv6 = access("/proc/net/if_inet6", F_OK) == 0;
    return absl::StrCat(has_ipv6 ? "[::]" : "0.0.0.0", text);
  }
  if (absl::StartsWith(text, "unix:/") && !absl::StartsWith(text, "unix://"))
    return absl::StrCat("unix://", text.substr(text.find('/')));
  return std::string(text);
}

absl::Status SetListen(absl::string_view text, Options& options) {
  const std::string address = CanonicalAddress(text);
  const absl::string_view value = address;
  constexpr absl::string_view kRule =
      "HOST:PORT such as 127.0.0.1:7420 or [::1]:7420 (port 0 picks a free port), or "
      "unix:///absolute/path";
  const absl::string_view unix_scheme = "unix://";
  if (value.substr(0, unix_scheme.size()) == unix_scheme) {
    const absl::string_view path = value.substr(unix_scheme.size());
    if (path.size() < 2 || path.front() != '/' || path.back() == '/') return NotAllowed(kRule);
  } else {
    const size_t colon = value.rfind(':');
    uint32_t port = 0;
    if (colon == absl::string_view::npos || colon == 0 ||
        !absl::SimpleAtoi(value.substr(colon + 1), &port) || port > 65535) {
      return NotAllowed(kRule);
    }
    const absl::string_view host = value.substr(0, colon);
    const bool bracketed = host.size() > 2 && host.front() == '[' && host.back() == ']';
    if (!bracketed && host.find_first_of(":/ []") != absl::string_view::npos)
      return NotAllowed(kRule);
  }
  options.listen.emplace_back(value);
  return absl::OkStatus();
}

absl::Status SetHttp(absl::string_view text, Options& options) {
  options.http.clear();
  if (text.empty()) return absl::OkStatus();
  Options parsed;
  if (!SetListen(text, parsed).ok()) {
    return NotAllowed(
        "HOST:PORT such as 127.0.0.1:7422 (port 0 picks a free port), or unix:///absolute/path");
  }
  options.http = parsed.listen.back();
  return absl::OkStatus();
}

absl::Status SetAdmin(absl::string_view text, Options& options) {
  options.admin.clear();
  if (text.empty()) return absl::OkStatus();
  Options parsed;
  if (absl::StartsWith(text, "unix:") || !SetListen(text, parsed).ok()) {
    return NotAllowed("HOST:PORT such as 127.0.0.1:7421 or :7421 (port 0 picks a free port)");
  }
  options.admin = parsed.listen.back();
  return absl::OkStatus();
}

absl::Status SetFile(absl::string_view value, std::string& to) {
  to = std::string(value);
  return value.empty() ? NotAllowed("the path of a file") : absl::OkStatus();
}

std::vector<std::string> File(const std::string& path) {
  return path.empty() ? std::vector<std::string>() : std::vector<std::string>{path};
}

absl::Status SetMaxUnsent(absl::string_view value, Options& options) {
  const absl::StatusOr<size_t> bytes = ParseByteSize(value);
  if (!bytes.ok() || *bytes < limits::kMinMaxUnsentBytes || *bytes > limits::kMaxMaxUnsentBytes) {
    return NotAllowed(absl::StrCat("a size from ", ByteSizeText(limits::kMinMaxUnsentBytes), " to ",
                                   ByteSizeText(limits::kMaxMaxUnsentBytes),
                                   ", such as 65536, 256KiB or 4MiB"));
  }
  options.max_unsent_bytes = *bytes;
  return absl::OkStatus();
}

// How many of something that clients ask for there may be.
absl::Status SetBound(absl::string_view value, size_t& to) {
  size_t count = 0;
  if (!ParseCount(value, &count) || count < 1 || count > limits::kMaxMaxRecords) {
    return NotAllowed(
        absl::StrCat("a number from 1 to ", CountText(limits::kMaxMaxRecords), ", without commas"));
  }
  to = count;
  return absl::OkStatus();
}

std::vector<std::string> Bound(size_t count) { return {absl::StrCat(count)}; }

absl::Status SetNamespace(absl::string_view value, Options& options) {
  if (!CheckNamespace(value).ok()) return NotAllowed("1 to 64 of a-z, 0-9, '.', '_' and '-'");
  options.default_namespace = std::string(value);
  return absl::OkStatus();
}

absl::Status SetRedisPrefix(absl::string_view value, Options& options) {
  if (value.size() > kMaxPrefixBytes || !CheckPrefix(value).ok()) {
    return NotAllowed(
        absl::StrCat("0 to ", kMaxPrefixBytes, " bytes of UTF-8 without control characters"));
  }
  // With anything else, Redis would take the hash tag from a lock's key or from nothing.
  const size_t open = value.find('{');
  const size_t close = value.find('}');
  const bool has_tag =
      open != absl::string_view::npos && close != absl::string_view::npos && close > open + 1;
  if (!has_tag && value.find_first_of("{}") != absl::string_view::npos) {
    return NotAllowed("a prefix whose braces enclose a hash tag, such as {holdfast}:");
  }
  options.redis_prefix = std::string(value);
  return absl::OkStatus();
}

absl::Status SetLogLevel(absl::string_view text, Options& options) {
  const std::string value = absl::AsciiStrToLower(text);
  constexpr std::array<absl::string_view, 4> kNames = {"error", "warn", "info", "debug"};
  for (size_t i = 0; i < kNames.size(); ++i) {
    if ((value == "warning" ? "warn" : value) == kNames[i]) {
      options.log_level = static_cast<LogLevel>(i);
      return absl::OkStatus();
    }
  }
  return NotAllowed("error, warn, info or debug");
}

// The key may have colons and equals signs, a namespace and a duration have none.
absl::Status SetReleaseDelay(absl::string_view value, Options& options) {
  const absl::Status wrong = NotAllowed(absl::StrCat(
      "NAMESPACE:PREFIX=DURATION, such as default:printer/=5s, or jobs:=1m for a whole namespace; "
      "from 1ms to ",
      DurationText(limits::kMaxReleaseDelay), ", in at most ", limits::kMaxReleaseDelays,
      " rules"));
  const size_t colon = value.find(':');
  const size_t equals = value.rfind('=');
  if (colon == absl::string_view::npos || equals == absl::string_view::npos || equals < colon) {
    return wrong;
  }
  engine::ReleaseDelay rule{std::string(value.substr(0, colon)),
                            std::string(value.substr(colon + 1, equals - colon - 1)),
                            {}};
  const bool named = CheckNamespace(rule.ns).ok() && CheckPrefix(rule.prefix).ok();
  const bool timed = SetDuration(value.substr(equals + 1), absl::Milliseconds(1),
                                 limits::kMaxReleaseDelay, "", rule.delay)
                         .ok();
  if (!named || !timed || options.release_delays.size() >= limits::kMaxReleaseDelays) return wrong;
  options.release_delays.push_back(std::move(rule));
  return absl::OkStatus();
}

std::vector<std::string> ReleaseDelayTexts(const Options& options) {
  std::vector<std::string> texts;
  for (const engine::ReleaseDelay& rule : options.release_delays) {
    texts.push_back(absl::StrCat(rule.ns, ":", rule.prefix, "=", DurationText(rule.delay)));
  }
  return texts;
}

absl::Status SetMonitoredJob(absl::string_view value, Options& options) {
  absl::Status wrong =
      NotAllowed(absl::StrCat("NAMESPACE:KEY=DURATION, such as default:report=26h; from 1s to ",
                              DurationText(MonitoredJob::kMaxInterval), ", for at most ",
                              MonitoredJob::kMaxJobs, " different keys"));
  const size_t colon = value.find(':');
  const size_t equals = value.rfind('=');
  if (equals == absl::string_view::npos || equals < colon) return wrong;
  MonitoredJob job{{value.substr(0, colon), value.substr(colon + 1, equals - colon - 1)}, {}};
  std::vector<MonitoredJob>& jobs = options.monitored_jobs;
  const bool is_valid = CheckNamespace(job.name.ns).ok() && CheckKey(job.name.key).ok() &&
                        SetDuration(value.substr(equals + 1), absl::Seconds(1),
                                    MonitoredJob::kMaxInterval, "", job.interval)
                            .ok();
  const bool is_new = std::ranges::count(jobs, job.name, &MonitoredJob::name) == 0;
  if (!is_valid || !is_new || jobs.size() >= MonitoredJob::kMaxJobs) return wrong;
  jobs.push_back(std::move(job));
  return absl::OkStatus();
}

std::vector<std::string> MonitoredJobTexts(const Options& options) {
  std::vector<std::string> texts;
  texts.reserve(options.monitored_jobs.size());
  for (const MonitoredJob& job : options.monitored_jobs) {
    texts.push_back(absl::StrCat(job.name.ns, ":", job.name.key, "=", DurationText(job.interval)));
  }
  return texts;
}

std::string LogLevelName(LogLevel level) {
  constexpr std::array<const char*, 4> kNames = {"error", "warn", "info", "debug"};
  return kNames.at(static_cast<size_t>(level));
}

absl::Status SetSemaphoreLimit(absl::string_view text, Options& options) {
  const std::string value = absl::AsciiStrToLower(text);
  if (value != "fixed" && value != "per-request") return NotAllowed("fixed or per-request");
  options.per_request_limits = value == "per-request";
  return absl::OkStatus();
}

absl::Status SetOrdering(absl::string_view text, Options& options) {
  const std::string value = absl::AsciiStrToLower(text);
  if (value != "barging" && value != "fifo") return NotAllowed("barging or fifo");
  options.default_fifo = value == "fifo";
  return absl::OkStatus();
}

absl::Status SetClientAuth(absl::string_view text, Options& options) {
  const std::string value = absl::AsciiStrToLower(text);
  if (value != "required" && value != "optional") return NotAllowed("required or optional");
  options.tls_client_optional = value == "optional";
  return absl::OkStatus();
}

absl::Status SetEmptyState(absl::string_view text, Options& options) {
  const std::string value = absl::AsciiStrToLower(text);
  if (value != "new" && value != "grace") return NotAllowed("new or grace");
  options.empty_state_grace = value == "grace";
  return absl::OkStatus();
}

absl::Status SetReplication(absl::string_view text, Options& options) {
  const std::string value = absl::AsciiStrToLower(text);
  constexpr absl::string_view kAcked = "acked:";
  options.acked_replicas = 0;
  if (value == "async") return absl::OkStatus();
  const bool acked = absl::StartsWith(value, kAcked);
  if (acked && absl::SimpleAtoi(value.substr(kAcked.size()), &options.acked_replicas) &&
      options.acked_replicas >= 1 && options.acked_replicas <= kMaxAckedReplicas) {
    return absl::OkStatus();
  }
  return NotAllowed(absl::StrCat("async, or acked:N with N from 1 to ", kMaxAckedReplicas));
}

absl::Status SetLogFormat(absl::string_view text, Options& options) {
  const std::string value = absl::AsciiStrToLower(text);
  if (value != "text" && value != "json") return NotAllowed("text or json");
  options.log_format = value == "json" ? LogFormat::kJson : LogFormat::kText;
  return absl::OkStatus();
}

absl::Status SetStartupWait(absl::string_view value, Options& options) {
  if (absl::EqualsIgnoreCase(value, "forever")) {
    options.startup_wait = absl::InfiniteDuration();
    return absl::OkStatus();
  }
  return SetDuration(value, absl::Milliseconds(1), kMaxStartupWait, "do not wait; or forever",
                     options.startup_wait);
}

std::vector<std::string> Switch(bool on) { return {on ? "true" : "false"}; }

constexpr OptionScope kEverywhere = OptionScope::kEverywhere;
constexpr OptionScope kFlagOrEnv = OptionScope::kFlagOrEnv;
constexpr OptionScope kFlagOnly = OptionScope::kFlagOnly;

const OptionSpec kTable[] = {
    {"listen", "ADDRESS", kEverywhere, true,
     "address to listen on: HOST:PORT or unix:///path; repeatable; ignored under systemd socket "
     "activation",
     SetListen, [](const Options& o) { return o.listen; }, [](Options& o) { o.listen.clear(); }},
    {"http", "ADDRESS", kEverywhere, false,
     "address of the HTTP API for locks: HOST:PORT or unix:///path; off unless set", SetHttp,
     [](const Options& o) { return File(o.http); }},
    {"admin", "ADDRESS", kEverywhere, false,
     "HOST:PORT of the HTTP endpoint for metrics, probes and the console; off unless set", SetAdmin,
     [](const Options& o) { return File(o.admin); }},
    {"console-forwarded", "", kEverywhere, false,
     "treat every client of --admin as local; only for a container's port that is published on the "
     "host's loopback address",
     [](absl::string_view v, Options& o) { return SetSwitch(v, o.console_forwarded); },
     [](const Options& o) { return Switch(o.console_forwarded); }},
    {"tls-cert", "FILE", kEverywhere, false,
     "PEM certificate chain; enables TLS on all TCP addresses",
     [](absl::string_view v, Options& o) { return SetFile(v, o.tls_cert); },
     [](const Options& o) { return File(o.tls_cert); }},
    {"tls-key", "FILE", kEverywhere, false, "unencrypted PEM private key of the certificate",
     [](absl::string_view v, Options& o) { return SetFile(v, o.tls_key); },
     [](const Options& o) { return File(o.tls_key); }},
    {"tls-client-ca", "FILE", kEverywhere, false, "CA bundle used to verify client certificates",
     [](absl::string_view v, Options& o) { return SetFile(v, o.tls_client_ca); },
     [](const Options& o) { return File(o.tls_client_ca); }},
    {"tls-client-auth", "HOW", kEverywhere, false,
     "with --tls-client-ca: whether a client certificate is required, or optional so that other "
     "clients can use tokens",
     SetClientAuth,
     [](const Options& o) {
       return std::vector<std::string>{o.tls_client_optional ? "optional" : "required"};
     }},
    {"policy", "FILE", kEverywhere, false,
     "YAML file of identities, rights and quotas; whatever it does not allow is denied",
     [](absl::string_view v, Options& o) { return SetFile(v, o.policy); },
     [](const Options& o) { return File(o.policy); }},
    {"store", "URL", kEverywhere, false,
     "lock store: memory:, memory:/state/folder, redis://, rediss://, redis+unix://, "
     "redis+sentinel://, rediss+sentinel://, redis+cluster://, rediss+cluster://, "
     "redlock:URL,URL,URL, zookeeper://, "
     "etcd://, etcds://, postgresql:// or postgres://",
     [](absl::string_view v, Options& o) {
       const absl::StatusOr<std::string> url = CanonicalStoreUrl(v);
       if (!url.ok()) return url.status();
       o.store = *url;
       return CheckStoreUrl(o.store);
     },
     [](const Options& o) { return std::vector<std::string>{MaskStoreUrl(o.store)}; }},
    {"require-shared-store", "", kEverywhere, false,
     "refuse to start on the embedded store, whose locks no other daemon sees",
     [](absl::string_view v, Options& o) { return SetSwitch(v, o.require_shared_store); },
     [](const Options& o) { return Switch(o.require_shared_store); }},
    {"namespace", "NAME", kEverywhere, false, "default namespace", SetNamespace,
     [](const Options& o) { return std::vector<std::string>{o.default_namespace}; }},
    {"redis-prefix", "TEXT", kEverywhere, false,
     "prefix of all Redis keys; a hash tag keeps them on one shard", SetRedisPrefix,
     [](const Options& o) { return std::vector<std::string>{o.redis_prefix}; }},
    {"max-lease", "DURATION", kEverywhere, false, "maximum lease, and the length of a grace period",
     [](absl::string_view v, Options& o) {
       return SetDuration(v, limits::kMinLease, limits::kMaxMaxLease, "", o.max_lease);
     },
     [](const Options& o) { return std::vector<std::string>{DurationText(o.max_lease)}; }},
    {"session-lease", "DURATION", kEverywhere, false,
     "default lease of locks in a session; --max-lease applies if that is less",
     [](absl::string_view v, Options& o) {
       return SetDuration(v, limits::kMinLease, limits::kMaxMaxLease, "", o.session_lease);
     },
     [](const Options& o) { return std::vector<std::string>{DurationText(o.session_lease)}; }},
    {"default-max-hold", "DURATION", kEverywhere, false, "default maximum hold time; 0: no limit",
     [](absl::string_view v, Options& o) {
       return SetDuration(v, limits::kMinLease, limits::kMaxMaxHold, "no limit",
                          o.default_max_hold);
     },
     [](const Options& o) { return std::vector<std::string>{DurationText(o.default_max_hold)}; }},
    {"default-ordering", "ORDERING", kEverywhere, false,
     "default wait order: barging (a new request may take a free key) or fifo (order of arrival "
     "across daemons; on Redlock, within one)",
     SetOrdering,
     [](const Options& o) {
       return std::vector<std::string>{o.default_fifo ? "fifo" : "barging"};
     }},
    {"semaphore-limit", "MODE", kEverywhere, false,
     "fixed (all requests for a key must give the same limit) or per-request (each waits until "
     "fewer permits are taken than its own limit)",
     SetSemaphoreLimit,
     [](const Options& o) {
       return std::vector<std::string>{o.per_request_limits ? "per-request" : "fixed"};
     }},
    {"no-grace", "", kEverywhere, false,
     "skip the grace period at start; safe only if no locks are held",
     [](absl::string_view v, Options& o) { return SetSwitch(v, o.no_grace); },
     [](const Options& o) { return Switch(o.no_grace); }},
    {"roster", "MODE", kEverywhere, false,
     "on (a grace period ends once every daemon that the others remember has reclaimed its locks) "
     "or off (only the store's own data can end it early)",
     [](absl::string_view v, Options& o) { return SetSwitch(v, o.roster); },
     [](const Options& o) { return std::vector<std::string>{o.roster ? "on" : "off"}; }},
    {"empty-state", "WHAT", kEverywhere, false,
     "meaning of an empty state directory for the embedded store: new (grant at once) or grace "
     "(state may be lost; wait for --max-lease)",
     SetEmptyState,
     [](const Options& o) {
       return std::vector<std::string>{o.empty_state_grace ? "grace" : "new"};
     }},
    {"replication", "HOW", kEverywhere, false,
     "Redis and PostgreSQL replication: async, or acked:N to wait for N replicas; prevents "
     "split-brain if N is all promotable replicas",
     SetReplication,
     [](const Options& o) {
       const std::string acked = absl::StrCat("acked:", o.acked_replicas);
       return std::vector<std::string>{o.acked_replicas == 0 ? "async" : acked};
     }},
    {"behind-proxy", "", kEverywhere, false,
     "keep a session's locks for its TTL after its connection closes",
     [](absl::string_view v, Options& o) { return SetSwitch(v, o.behind_proxy); },
     [](const Options& o) { return Switch(o.behind_proxy); }},
    {"max-unsent", "SIZE", kEverywhere, false,
     "limit on unread responses for each stream, and for a connection's other calls; a session "
     "that reads nothing for its TTL ends",
     SetMaxUnsent,
     [](const Options& o) { return std::vector<std::string>{ByteSizeText(o.max_unsent_bytes)}; }},
    {"max-calls-per-connection", "NUMBER", kEverywhere, false,
     "concurrent calls on a connection, including sessions; further calls wait in the client",
     [](absl::string_view v, Options& o) { return SetBound(v, o.max_calls_per_connection); },
     [](const Options& o) { return Bound(o.max_calls_per_connection); }},
    {"max-cancels-per-second", "NUMBER", kEverywhere, false,
     "rate of cancelled calls at which a connection is closed, after a burst of "
     "--max-calls-per-connection",
     [](absl::string_view v, Options& o) { return SetBound(v, o.max_cancels_per_second); },
     [](const Options& o) { return Bound(o.max_cancels_per_second); }},
    {"max-waiters", "NUMBER", kEverywhere, false,
     "maximum waiting requests, including sessionless ones",
     [](absl::string_view v, Options& o) { return SetBound(v, o.max_waiters); },
     [](const Options& o) { return Bound(o.max_waiters); }},
    {"max-waiters-per-session", "NUMBER", kEverywhere, false,
     "maximum waiting requests of one session",
     [](absl::string_view v, Options& o) { return SetBound(v, o.max_waiters_per_session); },
     [](const Options& o) { return Bound(o.max_waiters_per_session); }},
    {"max-holds", "NUMBER", kEverywhere, false,
     "maximum holds of all sessions; sessionless locks do not count",
     [](absl::string_view v, Options& o) { return SetBound(v, o.max_holds); },
     [](const Options& o) { return Bound(o.max_holds); }},
    {"max-holds-per-session", "NUMBER", kEverywhere, false, "maximum holds of one session",
     [](absl::string_view v, Options& o) { return SetBound(v, o.max_holds_per_session); },
     [](const Options& o) { return Bound(o.max_holds_per_session); }},
    {"max-sessionless-holds", "NUMBER", kEverywhere, false,
     "maximum sessionless locks granted by this daemon",
     [](absl::string_view v, Options& o) { return SetBound(v, o.max_sessionless_holds); },
     [](const Options& o) { return Bound(o.max_sessionless_holds); }},
    {"release-delay", "RULE", kEverywhere, true,
     "NAMESPACE:PREFIX=DURATION: keep matching keys locked after a crash or loss, for resources "
     "that cannot check fencing tokens; repeatable",
     SetReleaseDelay, ReleaseDelayTexts, [](Options& o) { o.release_delays.clear(); }},
    {"monitor-job", "RULE", kEverywhere, true,
     "NAMESPACE:KEY=DURATION: export metrics of this job's last success, which is overdue after "
     "that time; repeatable",
     SetMonitoredJob, MonitoredJobTexts, [](Options& o) { o.monitored_jobs.clear(); }},
    {"log-level", "LEVEL", kEverywhere, false, "error, warn, info or debug", SetLogLevel,
     [](const Options& o) { return std::vector<std::string>{LogLevelName(o.log_level)}; }},
    {"log-format", "FORMAT", kEverywhere, false, "text or json, on standard error", SetLogFormat,
     [](const Options& o) {
       return std::vector<std::string>{o.log_format == LogFormat::kJson ? "json" : "text"};
     }},
    {"drain-limit", "DURATION", kEverywhere, false,
     "how long a graceful shutdown waits for locks to be released",
     [](absl::string_view v, Options& o) {
       return SetDuration(v, absl::Milliseconds(1), kMaxDrainLimit, "do not wait", o.drain_limit);
     },
     [](const Options& o) { return std::vector<std::string>{DurationText(o.drain_limit)}; }},
    {"drain-linger", "DURATION", kEverywhere, false,
     "how long a graceful shutdown watches local clients that still hold locks, to release those "
     "of one that is killed",
     [](absl::string_view v, Options& o) {
       return SetDuration(v, absl::Milliseconds(1), kMaxDrainLimit, "do not wait", o.drain_linger);
     },
     [](const Options& o) { return std::vector<std::string>{DurationText(o.drain_linger)}; }},
    {"startup-wait", "DURATION", kEverywhere, false,
     "how long /startupz fails if the store has not been reached, or forever", SetStartupWait,
     [](const Options& o) {
       const bool forever = o.startup_wait == absl::InfiniteDuration();
       return std::vector<std::string>{forever ? "forever" : DurationText(o.startup_wait)};
     }},
    {"startup-marker", "FILE", kEverywhere, false,
     "created when /startupz first passes; a daemon that finds it skips --startup-wait",
     [](absl::string_view v, Options& o) { return SetFile(v, o.startup_marker); },
     [](const Options& o) { return File(o.startup_marker); }},
    {"config", "FILE", kFlagOrEnv, false, "a YAML file with any of the options above",
     [](absl::string_view v, Options& o) { return SetFile(v, o.config); },
     [](const Options& o) { return File(o.config); }},
    {"exit-on-stdin-close", "", kFlagOnly, false,
     "exit without a drain when standard input ends; for a daemon that a test starts",
     [](absl::string_view v, Options& o) { return SetSwitch(v, o.exit_on_stdin_close); },
     [](const Options& o) { return Switch(o.exit_on_stdin_close); }},
    {"check-config", "", kFlagOnly, false, "validate the configuration and exit",
     [](absl::string_view v, Options& o) { return SetSwitch(v, o.check_config); },
     [](const Options& o) { return Switch(o.check_config); }},
    {"check-policy", "", kFlagOnly, false, "validate the file of --policy and exit",
     [](absl::string_view v, Options& o) { return SetSwitch(v, o.check_policy); },
     [](const Options& o) { return Switch(o.check_policy); }},
    {"check-store", "", kFlagOnly, false,
     "connect to the store as a starting daemon does, and exit; fails after --startup-wait, or 30s "
     "if that is 0 or forever",
     [](absl::string_view v, Options& o) { return SetSwitch(v, o.check_store); },
     [](const Options& o) { return Switch(o.check_store); }},
    {"print-config", "", kFlagOnly, false, "print the effective configuration as YAML and exit",
     [](absl::string_view v, Options& o) { return SetSwitch(v, o.print_config); },
     [](const Options& o) { return Switch(o.print_config); }},
    {"print-schema", "", kFlagOnly, false,
     "print the SQL that creates or upgrades the PostgreSQL store's schema and exit",
     [](absl::string_view v, Options& o) { return SetSwitch(v, o.print_schema); },
     [](const Options& o) { return Switch(o.print_schema); }},
    {"version", "", kFlagOnly, false, "print the version and exit",
     [](absl::string_view v, Options& o) { return SetSwitch(v, o.version); },
     [](const Options& o) { return Switch(o.version); }},
    {"help", "", kFlagOnly, false, "print this help and exit",
     [](absl::string_view v, Options& o) { return SetSwitch(v, o.help); },
     [](const Options& o) { return Switch(o.help); }},
};

}  // namespace

std::string OptionSpec::flag() const { return absl::StrCat("--", name); }

std::string OptionSpec::variable() const {
  return absl::StrCat("HOLDFAST_", absl::AsciiStrToUpper(absl::StrReplaceAll(name, {{"-", "_"}})));
}

absl::Span<const OptionSpec> OptionTable() { return kTable; }

absl::Status OptionError(const OptionSpec& option, absl::string_view message) {
  return Fail(Reason::kInvalidField, option.name, message);
}

}  // namespace holdfast::server
