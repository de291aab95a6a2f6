// SPDX-License-Identifier: Apache-2.0
//
// A sessionless lock or a stationary session counts against the quotas of the daemon that granted
// it, but any daemon may release it. So a request that is over a quota first waits for one check,
// which asks the store about some of its tenant's locks, and is refused only after that.
//
// A tenant has one check at a time. One that frees nothing is followed by a pause, in which
// requests are refused at once.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "src/engine/api/commands.h"
#include "src/engine/core/agenda.h"
#include "src/engine/core/keys.h"
#include "src/engine/core/outbox.h"
#include "src/engine/holding/holds.h"
#include "src/engine/holding/sessionless.h"
#include "src/engine/records/tenant.h"
#include "src/engine/records/waiter.h"
#include "src/engine/session/sessions.h"
#include "src/engine/support/turn.h"

namespace holdfast::engine {

class QuotaChecks {
 public:
  QuotaChecks(const Turn* turn, Agenda* agenda, Outbox* outbox, const Keys* keys,
              const Sessions* sessions, Holds* holds, Sessionless* sessionless)
      : turn_(*turn),
        agenda_(*agenda),
        outbox_(*outbox),
        keys_(*keys),
        sessions_(*sessions),
        holds_(*holds),
        sessionless_(*sessionless) {}

  // Whether a waiter that is over a quota waits for a check. Its key is settled again afterwards.
  bool Defers(const Waiter& waiter);
  // The waiter has had room, so it gets another check if it is over a quota again.
  static void Reset(const Waiter& waiter) { waiter.quota_check.mine() = 0; }

  // The same for a new session. If so, the command is moved from, and TakeReady returns it later.
  bool Defers(const Tenant& tenant, OpenSession& command);
  std::optional<OpenSession> TakeReady();
  void OnChannelClosed(uint64_t channel) { deferred_opens_.erase(channel); }

  void OnChecked(const ForQuotaCheck& asked, const StoreReply& reply);

 private:
  struct Check {
    uint64_t number = 0;
    size_t unanswered = 0;  // 0: it is over
    bool freed = false;
    BootTime pause_until;
    LocalId last_session = 0;  // the next check goes on after it
    std::vector<LocalId> keys;
    std::vector<uint64_t> opens;  // their channels
  };

  // The tenant's running check, begun now if need be. Null: there is none to wait for.
  Check* Join(const Tenant* tenant);
  std::vector<HoldRef> NextOfSessions(const Tenant& tenant, Check& check) const;
  void Finish(Check& check);

  const Turn& turn_;
  Agenda& agenda_;
  Outbox& outbox_;
  const Keys& keys_;
  const Sessions& sessions_;
  Holds& holds_;
  Sessionless& sessionless_;
  absl::flat_hash_map<const Tenant*, Check> checks_;  // null: callers without quotas
  absl::flat_hash_map<uint64_t, OpenSession> deferred_opens_;
  std::deque<uint64_t> ready_opens_;
};

}  // namespace holdfast::engine
