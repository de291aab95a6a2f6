// SPDX-License-Identifier: Apache-2.0
//
// The handlers below /api/. They serve the console only and may change in any release. Each is
// authorized like the RPC that it stands for.
#pragma once

#include <nlohmann/json_fwd.hpp>

#include "absl/status/statusor.h"
#include "server/admin/console_guard.h"
#include "server/front/front.h"
#include "server/http/message.h"
#include "server/metrics/monitor.h"

namespace holdfast::server {

// One request. Its handlers block.
class ConsoleApi {
 public:
  ConsoleApi(const Front& front, Monitor& monitor, const ConsoleUser& user,
             const HttpRequest& request)
      : front_(front), monitor_(monitor), user_(user), request_(request) {}

  // The JSON body of the response. NOT_FOUND for an unknown method or path.
  absl::StatusOr<std::string> Handle() const;

 private:
  using Result = absl::StatusOr<nlohmann::json>;

  Result Dispatch() const;
  Result Status() const;        // as /metrics, and the incidents of keys that may be inspected
  Result Losses() const;        // the other daemons' losses of such keys
  Result Locks() const;         // List
  Result Key() const;           // Inspect
  Result Sessions() const;      // ListSessions
  Result Daemons() const;       // ListDaemons
  Result Findings() const;      // Diagnose
  Result ForceRelease() const;  // ForceRelease

  SharedText Namespace() const;
  absl::Status RequireAdmin() const;
  // Audits the engine's refusal if it is a denial, and returns it.
  absl::Status Refused(const absl::Status& status) const;

  const Front& front_;
  Monitor& monitor_;
  const ConsoleUser& user_;
  const HttpRequest& request_;
};

}  // namespace holdfast::server
