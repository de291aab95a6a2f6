// SPDX-License-Identifier: Apache-2.0
//
// acquire, renew, release: bare leases, for scripts that renew and release themselves.
#include <nlohmann/json.hpp>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "client/cli/commands/commands.h"
#include "client/cli/common/connection.h"
#include "client/cli/common/exit_codes.h"
#include "client/cli/common/quote.h"
#include "client/cli/common/report.h"
#include "client/cli/common/several.h"
#include "client/cli/lease/take_lease.h"
#include "client/lib/client.h"
#include "client/lib/convert.h"
#include "src/base/durations.h"
#include "src/base/status.h"

namespace holdfast::cli {
namespace {

using client::FromMessage;
using client::ToMessage;
using nlohmann::json;

// What remains of a lease that was granted for a request sent at `sent`.
absl::Duration Remaining(BootTime sent, const client::GrantTimes& times) {
  const absl::Duration left = client::HoldValidity(sent, times).until() - MachineClock().Now();
  return std::max(left, absl::ZeroDuration());
}

std::string CommandLineOf(const std::string& command, const GlobalOptions& global,
                          const v1::Grant& grant, const std::string& more = "") {
  const bool looks_like_option = absl::StartsWith(grant.key(), "-");
  std::string line = absl::StrCat(Quote(global.program), " ", command);
  if (!looks_like_option) absl::StrAppend(&line, " ", Quote(grant.key()));
  if (!global.ns.empty()) absl::StrAppend(&line, " --namespace=", Quote(global.ns));
  if (global.address != client::kDefaultAddress) {
    absl::StrAppend(&line, " --address=", Quote(global.address));
  }
  const client::TlsOptions& tls = global.tls;
  const std::pair<const char*, const std::string&> files[] = {
      {" --tls-ca=", tls.ca},
      {" --tls-cert=", tls.cert},
      {" --tls-key=", tls.key},
      {" --tls-server-name=", tls.server_name},
      {" --auth-token-file=", global.auth.token_file}};
  for (const auto& [option, value] : files) {
    if (!value.empty()) absl::StrAppend(&line, option, Quote(value));
  }
  absl::StrAppend(&line, " --owner=", Quote(grant.owner()), " --hold-id=", Quote(grant.hold_id()),
                  more);
  if (looks_like_option) absl::StrAppend(&line, " -- ", Quote(grant.key()));
  return line;
}

struct Described {
  json object;
  std::string text;
};

// `lease`: as asked for.
Described DescribeGrant(const GlobalOptions& global, const v1::Grant& grant,
                        std::optional<absl::Duration> lease, absl::Duration remaining) {
  json object = ToJson(grant);
  object["acquired"] = true;
  object["valid_for_ms"] = absl::ToInt64Milliseconds(remaining);
  const std::string mode = ModeWord(grant.mode());
  const std::string more = lease.has_value() ? absl::StrCat(" --lease=", DurationText(*lease)) : "";
  return {std::move(object),
          absl::StrCat("acquired ", grant.key(), mode.empty() ? "" : absl::StrCat(" (", mode, ")"),
                       ", valid for another ", DurationText(remaining), "\n",  //
                       "  token    ", grant.fencing_token(), "\n",             //
                       "  owner    ", grant.owner(), "\n",                     //
                       "  hold-id  ", grant.hold_id(), "\n",                   //
                       "to extend the lease:\n  ",                             //
                       CommandLineOf("renew", global, grant, more), "\n",      //
                       "to release the lock:\n  ",                             //
                       CommandLineOf("release", global, grant), "\n")};
}

// One of them as an object; several as a list.
void AnswerGrants(const Report& report, const GlobalOptions& global,
                  std::optional<absl::Duration> lease, const std::vector<v1::Grant>& grants,
                  BootTime sent) {
  json locks = json::array();
  std::string text;
  for (const v1::Grant& grant : grants) {
    Described one = DescribeGrant(global, grant, lease, Remaining(sent, client::TimesOf(grant)));
    absl::StrAppend(&text, one.text);
    locks.push_back(std::move(one.object));
  }
  if (locks.size() == 1) return report.Answer(locks[0], text);
  report.Answer({{"acquired", true}, {"locks", std::move(locks)}}, text);
}

}  // namespace

int Execute(const GlobalOptions& global, const AcquireOptions& options) {
  const Report report(global);
  const bool outlasts_outages = options.wait == absl::InfiniteDuration();
  const auto lease = TakeLease(global, options, outlasts_outages);
  if (!lease.ok()) {
    const int exit_code = report.Failure(lease.status());
    if (!global.json && FieldOf(lease.status()) == "lease" && options.lease > absl::Seconds(1)) {
      report.Note("advice",
                  "for a longer time, use `holdfast hold`, which renews in the background");
    }
    return exit_code;
  }
  if (lease->taken.grants.empty()) {
    report.Busy(lease->taken.busy_key, lease->taken.refusal);
    return kExitConflict;
  }
  AnswerGrants(report, global, options.lease, lease->taken.grants, lease->sent);
  return kExitOk;
}

int Execute(const GlobalOptions& global, const RenewOptions& options) {
  const Report report(global);
  const auto channel = Connect(global);
  if (!channel.ok()) return report.Failure(channel.status());
  v1::RenewRequest request;
  request.set_namespace_(global.ns);
  request.set_key(options.key);
  request.set_owner(options.owner);
  request.set_hold_id(options.hold_id);
  if (options.lease.has_value()) *request.mutable_lease() = ToMessage(*options.lease);
  const BootTime sent = MachineClock().Now();
  const auto answer = client::Client(*channel).Renew(request);
  if (!answer.ok()) return report.Failure(answer.status());
  client::GrantTimes times{.waited = FromMessage(answer->waited()),
                           .lease = FromMessage(answer->lease()),
                           .max_hold_remaining = std::nullopt,
                           .safety_margin = FromMessage(answer->safety_margin())};
  if (answer->has_max_hold_remaining()) {
    times.max_hold_remaining = FromMessage(answer->max_hold_remaining());
  }
  const absl::Duration remaining = Remaining(sent, times);
  report.Answer(
      {{"renewed", true},
       {"key", options.key},
       {"valid_for_ms", absl::ToInt64Milliseconds(remaining)}},
      absl::StrCat("renewed ", options.key, ", valid for another ", DurationText(remaining), "\n"));
  return kExitOk;
}

int Execute(const GlobalOptions& global, const ReleaseOptions& options) {
  const Report report(global);
  const auto channel = Connect(global);
  if (!channel.ok()) return report.Failure(channel.status());
  v1::ReleaseRequest request;
  request.set_namespace_(global.ns);
  request.set_key(options.key);
  request.set_owner(options.owner);
  request.set_hold_id(options.hold_id);
  const auto answer = client::Client(*channel).Release(request);
  if (!answer.ok()) return report.Failure(answer.status());
  const uint32_t left = answer->remaining_count();
  report.Answer({{"released", true}, {"key", options.key}, {"remaining_count", left}},
                absl::StrCat("released ", options.key,
                             left == 0 ? "" : absl::StrCat(", hold count is now ", left), "\n"));
  return kExitOk;
}

}  // namespace holdfast::cli
