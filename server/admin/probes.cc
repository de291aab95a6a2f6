// SPDX-License-Identifier: Apache-2.0
#include "server/admin/probes.h"

#include <algorithm>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "src/base/durations.h"

namespace holdfast::server {
namespace {

constexpr absl::Duration kMaxLoopStall = absl::Seconds(10);

std::string WholeSeconds(absl::Duration duration) {
  return DurationText(absl::Ceil(duration, absl::Seconds(1)));
}

HealthCheck LoopCheck(const Observation& observed) {
  if (observed.stalled_for < kMaxLoopStall) return {"loop", ""};
  return {"loop",
          absl::StrCat("the event loop has not run for ", WholeSeconds(observed.stalled_for))};
}

std::string WithStoreError(absl::string_view what, const LoopSnapshot& loop) {
  return absl::StrCat(what, ": ", loop.store_error.empty() ? "connecting" : loop.store_error);
}

HealthCheck StartupCheck(const LoopSnapshot& loop) { return {"startup", StartupFailure(loop)}; }

HealthCheck StoreCheck(const LoopSnapshot& loop) {
  if (!loop.status.store_up) return {"store", WithStoreError("the store is unreachable", loop)};
  if (loop.store_silent) return {"store", "the store does not respond"};
  if (loop.store_refusing) return {"store", "the store refuses writes; the log has its error"};
  if (!loop.in_grace()) return {"store", ""};
  return {"store", absl::StrCat("the store is in its grace period for another ",
                                WholeSeconds(loop.status.grace_until - loop.at))};
}

HttpResponse ProbeResponse(absl::string_view probe, const std::vector<HealthCheck>& checks,
                           const std::vector<std::string>& excluded = {}) {
  std::string body;
  bool passed = true;
  for (const HealthCheck& check : checks) {
    if (std::ranges::count(excluded, check.name) > 0) {
      absl::StrAppend(&body, "[+]", check.name, " excluded\n");
    } else if (check.failure.empty()) {
      absl::StrAppend(&body, "[+]", check.name, " ok\n");
    } else {
      passed = false;
      absl::StrAppend(&body, "[-]", check.name, " failed: ", absl::Utf8SafeCEscape(check.failure),
                      "\n");
    }
  }
  absl::StrAppend(&body, probe, " check ", passed ? "passed" : "failed", "\n");
  return {passed ? 200U : 503U, body};
}

}  // namespace

std::vector<HealthCheck> CheckHealth(const Observation& observed) {
  const LoopSnapshot& loop = *observed.loop;
  return {LoopCheck(observed),
          StartupCheck(loop),
          StoreCheck(loop),
          {"drain", loop.status.draining ? "the daemon is shutting down" : ""}};
}

HttpResponse Livez(const Observation& observed) {
  return ProbeResponse("livez", {LoopCheck(observed)});
}

HttpResponse Startupz(const Observation& observed, StartupWait& wait) {
  const LoopSnapshot& loop = *observed.loop;
  return ProbeResponse("startupz", {{"startup", wait.IsOver(loop) ? "" : StartupFailure(loop)}});
}

HttpResponse Readyz(const Observation& observed, StartupWait& wait, const HttpRequest& request) {
  const std::vector<HealthCheck> checks = CheckHealth(observed);
  std::vector<std::string> excluded;
  for (const auto& [parameter, names] : request.query) {
    if (parameter != "exclude") continue;
    for (const absl::string_view name : absl::StrSplit(names, ',')) {
      if (std::ranges::count(checks, name, &HealthCheck::name) == 0) {
        return {400, "exclude must name loop, startup, store or drain\n"};
      }
      excluded.emplace_back(name);
    }
  }
  // Without exclude=store the question is whether locks can be granted, which no wait changes.
  if (wait.IsOver(*observed.loop) && !StartupFailure(*observed.loop).empty() &&
      std::ranges::count(excluded, "store") > 0) {
    excluded.emplace_back("startup");
  }
  return ProbeResponse("readyz", checks, excluded);
}

}  // namespace holdfast::server
