// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/net/unreachable.h"

#include <cerrno>
#include <cstring>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "src/base/durations.h"

namespace holdfast::redis {
namespace {

using absl::StrCat;

// As on the wire, or quoted inside a script's error.
bool Says(absl::string_view answer, absl::string_view code) {
  return absl::StartsWith(answer, StrCat(code, " ")) ||
         absl::StrContains(answer, StrCat("-", code));
}

bool SaysErrno(absl::string_view error, int number) {
  return absl::StrContains(error, std::strerror(number));
}

// The explanation of an error that any command can get; empty for other errors.
std::string WhyNotNow(absl::string_view answer) {
  if (Says(answer, "NOAUTH")) {
    return "the store requires a password; add one to the store's URL";
  }
  if (Says(answer, "DENIED")) {
    return "the store is in protected mode and refuses other hosts; set a password on it";
  }
  if (absl::StrContains(answer, "max number of clients")) {
    return "the store has too many clients; raise its maxclients";
  }
  if (Says(answer, "LOADING")) return "the store is still loading its data";
  if (Says(answer, "BUSY")) return "the store is busy running a script";
  if (Says(answer, "READONLY")) return WhyNotPrimary();
  if (Says(answer, "MASTERDOWN")) return "the store is a replica that has lost its primary";
  if (Says(answer, "CLUSTERDOWN")) return "the store's cluster is down";
  return "";
}

// The class of commands that an access list would have to allow.
absl::string_view ClassOf(absl::string_view command) {
  if (command == "INFO") return "+info";
  if (command == "SELECT") return "+select";
  if (command == "SUBSCRIBE") return "+@pubsub";
  return "+@scripting";
}

std::string WhyNotPermitted(absl::string_view command, absl::string_view answer) {
  if (absl::StrContains(answer, " key")) {
    return "the store's user may not access the daemon's keys; allow their prefix (ACL, ~PREFIX*)";
  }
  return StrCat("the store's user may not run ", command, "; allow it (ACL, ", ClassOf(command),
                ")");
}

}  // namespace

std::string WhyNoConnection(const RedisUrl& url, absl::string_view error, bool connected) {
  const bool unix = url.transport == RedisUrl::Transport::kUnix;
  if (SaysErrno(error, ECONNREFUSED)) {
    return StrCat("connection refused: nothing is listening on ", url.Describe());
  }
  if (unix && SaysErrno(error, ENOENT)) {
    return StrCat("there is no socket at ", url.Describe(), "; check that the store is running");
  }
  if (unix && SaysErrno(error, EACCES)) {
    return StrCat("the daemon's user may not open the socket of ", url.Describe());
  }
  if (SaysErrno(error, ETIMEDOUT)) return StrCat("timed out: no response from ", url.Describe());
  if (url.transport == RedisUrl::Transport::kTls && !connected) {
    return WhyNoTls(error);
  }
  if (!connected && (SaysErrno(error, ECONNRESET) || absl::StrContains(error, "closed"))) {
    return StrCat("the connection failed: ", error, " (", url.Describe(),
                  "); the port may need TLS (rediss://), or be a proxy such as twemproxy, which "
                  "lacks SELECT, INFO and SCRIPT");
  }
  if (!connected) {
    return StrCat("the connection failed: ", error, " (", url.Describe(), ")");
  }
  return StrCat("the connection broke: ", error);
}

std::string WhyNoTls(absl::string_view error) {
  return StrCat("TLS failed: ", error,
                "; check the certificate, its name, and that the port uses TLS");
}

std::string WhyNoAddress(const RedisUrl& url, absl::string_view error) {
  return StrCat("cannot resolve the store's host name ", url.host, ": ", error);
}

std::string WhyTooSlow(const RedisUrl& url, absl::string_view doing, absl::Duration limit) {
  return StrCat("timed out: ", doing, " took longer than ", DurationText(limit), " (",
                url.Describe(), ")");
}

std::string WhyNoLogin(const RedisUrl& url, absl::string_view answer) {
  if (std::string why = WhyNotNow(answer); !why.empty()) return why;
  if (Says(answer, "WRONGPASS") || absl::StrContains(answer, "invalid password") ||
      absl::StrContains(answer, "invalid username-password")) {
    return StrCat("the store rejected the password; check the ",
                  url.user.empty() ? "" : "user and ", "password in ",
                  url.password_file.empty() ? "the store's URL" : url.password_file);
  }
  if (absl::StrContains(answer, "without any password")) {
    return "the store has no password; remove it from the store's URL";
  }
  // A server that does not know AUTH repeats its arguments.
  return "the store rejected the login; its response is not shown because it may contain the "
         "password";
}

std::string WhyNoSentinelLogin(const RedisUrl& url, absl::string_view answer) {
  if (!Says(answer, "NOAUTH")) return WhyNoLogin(url, answer);
  return StrCat("the sentinel at ", url.Describe(),
                " requires a password; add ?sentinel_password=... to the store's URL");
}

std::string WhyNoSentinel() {
  return "no sentinel reported the primary's address in time; check that the sentinels are running "
         "and reachable";
}

std::string WhyNoDatabase(const RedisUrl& url, absl::string_view answer) {
  if (std::string why = WhyNotNow(answer); !why.empty()) return why;
  if (Says(answer, "NOPERM")) return WhyNotPermitted("SELECT", answer);
  return StrCat("the store has no database ", url.db, ": ", answer);
}

std::string WhyUnfit(absl::string_view command, absl::string_view answer) {
  if (std::string why = WhyNotNow(answer); !why.empty()) return why;
  if (Says(answer, "NOPERM")) return WhyNotPermitted(command, answer);
  if (Says(answer, "CROSSSLOT")) {
    return "the store is sharded behind a proxy (CROSSSLOT); add a hash tag to the prefix, as in "
           "--redis-prefix='{holdfast}:'";
  }
  if (absl::StrContains(answer, "can't run this command") ||
      absl::StrContains(answer, "can't access at least one of the keys")) {
    return StrCat("the store's user lacks a permission that the scripts need (", answer, ")");
  }
  return StrCat("the store responded to ", command, " with: ", answer);
}

std::string WhyNotPrimary() {
  return "the store is a replica, not a primary; use the primary's address in the store's URL";
}

std::string WhyInCluster() {
  return "the store is a node of a Redis Cluster; use a redis+cluster:// URL";
}

}  // namespace holdfast::redis
