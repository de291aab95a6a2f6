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
#include "client/lib/convert.h"
#include "client/lib/sessionless_hold.h"
#include "src/base/durations.h"
#include "src/base/status.h"

namespace holdfast::cli {
namespace {

using client::ToMessage;
using nlohmann::json;

absl::Duration Remaining(BootTime valid_until) {
  return std::max(valid_until - MachineClock().Now(), absl::ZeroDuration());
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
    Described one =
        DescribeGrant(global, grant, lease,
                      Remaining(client::HoldValidity(sent, client::TimesOf(grant)).until()));
    absl::StrAppend(&text, one.text);
    locks.push_back(std::move(one.object));
  }
  if (locks.size() == 1) return report.Answer(locks[0], text);
  report.Answer({{"acquired", true}, {"locks", std::move(locks)}}, text);
}

}  // namespace

int Execute(const GlobalOptions& global, const AcquireOptions& options) {
  const Report report(global);
  const auto lease = TakeLease(global, options);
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
  const auto daemons = DaemonsOf(global);
  if (!daemons.ok()) return report.Failure(daemons.status());
  v1::RenewRequest request;
  request.set_namespace_(global.ns);
  request.set_key(options.key);
  request.set_owner(options.owner);
  request.set_hold_id(options.hold_id);
  if (options.lease.has_value()) *request.mutable_lease() = ToMessage(*options.lease);
  const auto renewal = client::RenewHold((*daemons)->calls, request, BootTime(), {});
  if (!renewal.ok()) return report.Failure(renewal.status());
  const absl::Duration remaining = Remaining(renewal->valid_until);
  report.Answer(
      {{"renewed", true},
       {"key", options.key},
       {"valid_for_ms", absl::ToInt64Milliseconds(remaining)}},
      absl::StrCat("renewed ", options.key, ", valid for another ", DurationText(remaining), "\n"));
  return kExitOk;
}

int Execute(const GlobalOptions& global, const ReleaseOptions& options) {
  const Report report(global);
  const auto daemons = DaemonsOf(global);
  if (!daemons.ok()) return report.Failure(daemons.status());
  v1::ReleaseRequest request;
  request.set_namespace_(global.ns);
  request.set_key(options.key);
  request.set_owner(options.owner);
  request.set_hold_id(options.hold_id);
  std::atomic<bool> may_have_run = false;
  const auto answer = client::ReleaseHold((*daemons)->calls, request, {}, {}, &may_have_run);
  if (may_have_run && client::HoldIsGone(answer.status())) {
    return report.Failure(absl::UnknownError(
        "the lock is no longer held, but the first daemon failed, so it is unknown whether this "
        "release ended it or it was lost earlier"));
  }
  if (!answer.ok()) return report.Failure(answer.status());
  const uint32_t left = answer->remaining_count();
  report.Answer({{"released", true}, {"key", options.key}, {"remaining_count", left}},
                absl::StrCat("released ", options.key,
                             left == 0 ? "" : absl::StrCat(", hold count is now ", left), "\n"));
  return kExitOk;
}

}  // namespace holdfast::cli
