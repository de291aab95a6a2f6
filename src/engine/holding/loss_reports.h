// SPDX-License-Identifier: Apache-2.0
//
// Reports lost holds to watchers and to the telemetry, which feeds the log, the history, the
// metrics and `doctor`. The holder itself is notified by Holds, always at once.
//
// A hold of a session that outlives its stream may have been taken over or released at another
// daemon, even while its stream looks intact here. From this daemon that looks like a missing
// record, a missed heartbeat or an expired session. So the report is pending until there is proof
// that this daemon still served the hold:
//
//  * the store still has the hold under this daemon's epoch, or releases it for this daemon;
//  * the client acknowledges the loss, or goes on pinging or closes the stream that was notified;
//  * the client of a stationary session (see below), which can do neither, was notified and then
//    releases. A release with a command id is no proof: it may repeat one that another daemon has
//    carried out.
//
// A stationary session is one that the server opens for one hold of the HTTP API. The other holds
// of its owner are retries of the same request, so while one of them lasts, the end of the session
// is no loss. Nor is the end of a hold that was granted when its client had already fallen silent.
//
// Without proof, the history shows the hold as abandoned and nothing else reports it.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <utility>

#include "absl/container/btree_map.h"
#include "absl/container/flat_hash_map.h"
#include "src/engine/core/context.h"

namespace holdfast::engine {

class LossReports {
 public:
  explicit LossReports(Context* ctx) : ctx_(*ctx) {}

  // Reports a loss, now or once there is proof. `gone`: the store does not have the hold.
  void Report(Hold& hold, LossReason reason, bool gone);
  // The hold's session has ended, and the hold is about to be released. The store notifies the
  // watchers.
  void ReportUnreleased(Hold& hold, bool closed_by_client);
  // The same for a session that has expired. Returns true if this class releases the hold itself.
  // It then reads the hold first, because a plain release would show watchers a loss even if a
  // retry has the lock.
  bool ReportExpired(Hold& hold);
  // A resume names the hold as valid, and the store does not have it. Its former daemon gets no
  // proof, so this one reports it. The description comes from the client, so watchers get no event.
  void ReportMissing(const Session& session, const KnownHold& known);
  bool IsPending(const Hold& hold) const { return by_hold_.contains(hold.hold_id); }
  // The hold is back at this daemon, so a report that is pending from its last stay was no loss.
  void OnAdded(const Hold& hold);
  // The hold's record is about to be deleted.
  void OnDropped(const Hold& hold);

  // Possible proofs. None of these responds to its command.
  void OnChecked(const ForLossProof& asked, const StoreReply& reply);
  void OnCleanup(const KeyRequest& request, const StoreReply& reply);
  void Observe(const LostAck& command);
  void Observe(const Ping& command);
  void Observe(const ChannelClosed& command);
  void Observe(const Release& command);

 private:
  // The stream whose pings are proof, or 0, and a serial number.
  using Id = std::pair<uint64_t, uint64_t>;
  struct Pending {
    HistoryEvent event;
    Mode mode = Mode::kExclusive;
    bool for_watchers = false;  // watchers get an event once there is proof
    bool release_is_proof = false;
    bool in_history = false;      // the history already shows the hold as abandoned
    bool awaits_release = false;  // the store's response to the hold's release will decide
    // The first ping since this became its stream's oldest report.
    BootTime first_ping = BootTime::Infinite();
    bool may_have_retry = false;  // a retry of the request may hold the key
    bool unreceived = false;      // the client probably never got the grant
    // The hold to release once the store has been read.
    std::optional<HoldRef> to_release = std::nullopt;
  };

  Pending& Defer(Hold& hold, LossReason reason);
  Pending& Defer(const Session& session, Pending pending);
  Pending* Find(const SharedText& hold_id);
  void Confirm(const SharedText& hold_id);
  // Confirms the losses that the stream was notified of up to that time.
  void ConfirmAll(uint64_t channel, BootTime until);
  void NoteAbandoned(Pending& pending);
  void DropOldest();

  Context& ctx_;
  absl::btree_map<Id, Pending> pending_;
  absl::flat_hash_map<SharedText, Id> by_hold_;
  std::deque<Id> order_;  // oldest first; may name reports that are no longer pending
  uint64_t last_serial_ = 0;
};

}  // namespace holdfast::engine
