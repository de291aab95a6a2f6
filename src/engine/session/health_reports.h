// SPDX-License-Identifier: Apache-2.0
//
// Reports to clients whether this daemon can serve them, so that they go where they can be served
// (Probe and Health in session.proto). It is only advice: no hold or session depends on it.
//
// A session's daemon is impaired if its store is down or has stopped responding, as a whole or for
// one of the session's keys, or if one of the session's renewals is late. Another daemon offers
// itself only after its store has responded to a read, so clients stay where they are when the
// store has failed for all daemons.
#pragma once

#include "absl/container/btree_map.h"
#include "src/base/store_types.h"
#include "src/engine/core/context.h"
#include "src/engine/holding/watchdog.h"
#include "src/engine/waiting/wait_queue.h"

namespace holdfast::engine {

class HealthReports {
 public:
  HealthReports(Context* ctx, Watchdog* watchdog, WaitQueue* queue)
      : ctx_(*ctx), watchdog_(*watchdog), queue_(*queue) {}

  void Handle(Probe command);
  void OnProbed(const ForHealthProbe& probe, const StoreReply& reply);

  // The stream has just opened a session, or tried to, and asks for reports.
  void Subscribe(uint64_t channel);
  void Unsubscribe(uint64_t channel);
  // Sends the stream's status if it has changed, and the progress of its resume if that is due.
  void Report(uint64_t channel);
  // Channel 0 is the timer for the store's silence.
  void OnTimer(uint64_t channel);

  // Before Environment::store_up changes.
  void OnStoreChange(bool up);
  // For every response of the store.
  void OnStoreReply() { awaiting_store_since_ = BootTime::Infinite(); }
  // For the response to a renewal or a takeover.
  void OnLeaseReply(const StoreReply& reply);
  // For the response to a KeyRequest, before anything else handles it.
  void OnKeyReply(const Key& key, const StoreReply& reply);
  // After each input.
  void NoteStoreRequests();
  // One step of the deferred task kReportHealth, which reports to every subscriber. False: it is
  // done.
  bool ContinueReport(DeferredTask& task);

 private:
  struct Subscriber {
    HealthStatus reported = HealthStatus::kServing;
    BootTime next_progress;  // of a resume
    LocalId failed_key = 0;  // the last one that the store could not serve
    // That failure counts until then, even if nothing waits for the key.
    BootTime unreachable_until;
    BootTime timer_at = BootTime::Infinite();
  };

  // Whether requests are in flight and the store has responded to none for this long.
  bool IsStoreSilentFor(absl::Duration time) const;
  // Whether the session waits for a key whose part of the store is unreachable or silent.
  bool HasStuckWaiter(const Session& session) const;
  bool CanTakeSessions() const;
  void WatchForSilence();

  Context& ctx_;
  Watchdog& watchdog_;
  WaitQueue& queue_;
  absl::btree_map<uint64_t, Subscriber> subscribers_;  // by channel
  BootTime awaiting_store_since_ = BootTime::Infinite();
  BootTime silence_timer_at_ = BootTime::Infinite();
  BootTime recovering_until_;  // until then, this daemon does not offer itself to clients
  bool has_lost_store_ = false;
};

}  // namespace holdfast::engine
