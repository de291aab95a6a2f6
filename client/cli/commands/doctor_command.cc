// SPDX-License-Identifier: Apache-2.0
//
// doctor: prints the findings of Diagnose, and exits with the worst severity.
#include <map>
#include <nlohmann/json.hpp>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "client/cli/commands/commands.h"
#include "client/cli/common/connection.h"
#include "client/cli/common/exit_codes.h"
#include "client/cli/common/quote.h"
#include "client/cli/common/report.h"
#include "client/lib/client.h"
#include "client/lib/convert.h"

namespace holdfast::cli {
namespace {

// The daemon may finish another caller's diagnosis first, and each can take 15 s.
constexpr absl::Duration kDoctorTimeout = absl::Seconds(40);

const char* SeverityWord(v1::Severity severity) {
  switch (severity) {
    case v1::SEVERITY_OK:
      return "ok";
    case v1::SEVERITY_WARNING:
      return "warning";
    case v1::SEVERITY_ERROR:
      return "error";
    default:
      return "skipped";
  }
}

std::string FindingText(const v1::Finding& finding) {
  std::string text =
      absl::StrFormat("%-8s %-25s ", SeverityWord(finding.severity()), Plain(finding.check()));
  if (!finding.subject().empty()) absl::StrAppend(&text, Plain(finding.subject()), ": ");
  absl::StrAppend(&text, Plain(finding.message()), "\n");
  if (!finding.why().empty()) absl::StrAppend(&text, "         Why: ", Plain(finding.why()), "\n");
  if (!finding.fix().empty()) absl::StrAppend(&text, "         Fix: ", Plain(finding.fix()), "\n");
  return text;
}

v1::DiagnoseResponse WithoutDaemon(const absl::Status& status, const GlobalOptions& global) {
  v1::DiagnoseResponse response;
  v1::Finding& finding = *response.add_findings();
  finding.set_severity(v1::SEVERITY_ERROR);
  finding.set_check("daemon");
  finding.set_message(Explain(status, global));
  finding.set_why("The daemon runs all other checks.");
  if (absl::IsUnimplemented(status)) finding.set_fix("Upgrade holdfastd.");
  return response;
}

}  // namespace

int Execute(const GlobalOptions& global, const DoctorOptions& options) {
  const Report report(global);
  const auto channel = Connect(global);
  if (!channel.ok()) return report.Failure(channel.status());
  v1::DiagnoseRequest request;
  request.set_namespace_(global.ns);
  request.set_key(options.key);
  auto response = client::Client(*channel, kDoctorTimeout).Diagnose(request);
  if (absl::IsInvalidArgument(response.status())) return report.Failure(response.status());
  if (!response.ok()) response = WithoutDaemon(response.status(), global);

  v1::Finding& settings = *response->add_findings();
  settings.set_severity(v1::SEVERITY_OK);
  settings.set_check("cli-settings");
  settings.set_message(absl::StrJoin(
      global.settings, "; ",
      [](std::string* text, const Setting& one) { absl::StrAppend(text, Describe(one)); }));

  std::map<v1::Severity, int> counts;
  for (const v1::Finding& finding : response->findings()) {
    ++counts[finding.severity()];
    report.Answer({{"severity", SeverityWord(finding.severity())},
                   {"check", finding.check()},
                   {"subject", finding.subject()},
                   {"message", finding.message()},
                   {"why", finding.why()},
                   {"fix", finding.fix()}},
                  FindingText(finding));
  }
  if (!global.json) {
    report.Answer({}, absl::StrCat("\nErrors: ", counts[v1::SEVERITY_ERROR],
                                   ". Warnings: ", counts[v1::SEVERITY_WARNING],
                                   ". Skipped: ", counts[v1::SEVERITY_SKIPPED], ".\n"));
  }
  if (counts[v1::SEVERITY_ERROR] > 0) return kExitDoctorError;
  return counts[v1::SEVERITY_WARNING] > 0 ? kExitDoctorWarning : kExitOk;
}

}  // namespace holdfast::cli
