// SPDX-License-Identifier: Apache-2.0
//
// Authorizes every command under the policy, before any other part sees it. A kind of command that
// has no check of its own here needs `admin`. Owns nothing.
#pragma once

#include "absl/status/status.h"
#include "src/engine/api/commands.h"
#include "src/engine/core/outbox.h"
#include "src/engine/core/tenants.h"
#include "src/engine/holding/holds.h"
#include "src/engine/holding/quota_checks.h"
#include "src/engine/session/sessions.h"
#include "src/engine/support/turn.h"

namespace holdfast::engine {

class Guard {
 public:
  Guard(const Turn* turn, Outbox* outbox, Tenants* tenants, const Sessions* sessions,
        const Holds* holds, QuotaChecks* checks)
      : turn_(*turn),
        outbox_(*outbox),
        tenants_(*tenants),
        sessions_(*sessions),
        holds_(*holds),
        checks_(*checks) {}

  // False: the command was refused, and its caller has the response.
  bool Admits(const Command& command) { return turn_.policy == nullptr || Authorize(command); }

  // Whether it is a new session over its quota, and was moved away to wait for a check.
  bool Defers(Command& command);

 private:
  bool Authorize(const Command& command);

  absl::Status Check(const OpenSession& command);
  absl::Status Check(const Acquire& command) const;
  absl::Status Check(const AcquireAll& command) const;
  absl::Status Check(const Renew& command) const;
  absl::Status Check(const Release& command) const;
  absl::Status Check(const Inspect& command) const;
  absl::Status Check(const List& command) const;
  absl::Status Check(const Watch& command) const;
  absl::Status Check(const ForceRelease& command) const;
  // These affect only the session of the stream that they arrive on.
  static absl::Status Check(const Feed&) { return absl::OkStatus(); }
  static absl::Status Check(const LostAck&) { return absl::OkStatus(); }
  static absl::Status Check(const Ping&) { return absl::OkStatus(); }
  static absl::Status Check(const Detach&) { return absl::OkStatus(); }
  template <typename Other>
  absl::Status Check(const Other& command) const {
    return Require(command.head, Action::kAdmin, {});
  }

  absl::Status Require(const CommandHead& head, Action action, const KeyName& name) const;
  absl::Status RequireSome(const CommandHead& head, Action action, const KeyName& prefix) const;

  const Turn& turn_;
  Outbox& outbox_;
  Tenants& tenants_;
  const Sessions& sessions_;
  const Holds& holds_;
  QuotaChecks& checks_;
};

}  // namespace holdfast::engine
