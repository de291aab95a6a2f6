// SPDX-License-Identifier: Apache-2.0
#include "server/config/reload.h"

#include <string>
#include <vector>

#include "absl/strings/str_join.h"
#include "server/process/log.h"
#include "server/process/systemd.h"

namespace holdfast::server {
namespace {

void ReloadOptions(const Options& in_force, const absl::StatusOr<Options>& now) {
  if (!now.ok()) {
    LogError("the new configuration is refused; the previous one stays in effect",
             {{"reason", std::string(now.status().message())}});
    return;
  }
  ChangeLogLevel(now->log_level);
  LogInfo("the configuration was reloaded");
  const std::vector<std::string> later = ChangedOptions(in_force, *now);
  if (later.empty()) return;
  LogWarn("some changed options take effect only after a restart",
          {{"options", absl::StrJoin(later, ",")}});
}

}  // namespace

void Reload(const Options& in_force, const std::function<absl::StatusOr<Options>()>& load,
            TlsFiles* tls, const std::function<void()>& reload_policy) {
  TellReloading();
  ReloadOptions(in_force, load());
  if (tls != nullptr) tls->Reload();
  reload_policy();
  TellReady();
}

}  // namespace holdfast::server
