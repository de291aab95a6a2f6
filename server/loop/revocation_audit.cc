// SPDX-License-Identifier: Apache-2.0
#include "server/loop/revocation_audit.h"

#include <algorithm>

#include "server/process/audit.h"

namespace holdfast::server {

void RevocationAudit::WriteNew() {
  for (next_ = std::max(next_, revocations_.begin()); next_ < revocations_.end(); ++next_) {
    const engine::HistoryEvent& event = revocations_[next_];
    const bool is_session = event.name.key.empty();
    LogAudit({.action = is_session ? "revoke_session" : "revoke_lock",
              .principal = event.actor,
              .peer = event.client == nullptr ? "" : event.client->peer,
              .reason = is_session ? "the new policy does not accept the session's credential"
                                   : "the new policy does not allow 'acquire' on the key"},
             {{"session", event.session},
              {"namespace", event.name.ns},
              {"key", event.name.key},
              {"hold_id", event.hold_id}});
  }
}

}  // namespace holdfast::server
