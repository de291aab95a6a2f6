// SPDX-License-Identifier: Apache-2.0
#include "src/engine/holding/loss_reports.h"

#include <utility>

#include "src/base/limits.h"
#include "src/engine/records/hold_telemetry.h"
#include "src/engine/records/job_telemetry.h"

namespace holdfast::engine {
namespace {

// Beyond either, the oldest pending report is dropped.
constexpr size_t kMaxPendingReports = 65'536;
constexpr absl::Duration kMaxPendingTime = absl::Minutes(10);
// A daemon that wakes from a pause needs a moment to read what its clients sent before they left.
constexpr absl::Duration kStaleInput = absl::Seconds(1);

bool MayBeServedElsewhere(const Session& session) {
  return session.MayHaveMoved() && session.holds.size() <= limits::kMaxHoldsToResume;
}

bool NeedsProof(const Hold& hold, LossReason reason, BootTime now) {
  const Session& session = *hold.session;
  // The store cannot be asked, and no other daemon renews the hold. A client that releases closes
  // its stream, which this daemon has seen unless it was paused.
  const bool has_run_out = reason == LossReason::kLeaseExpired && session.stationary() &&
                           session.channel() != 0 && now < hold.lease_end + kStaleInput;
  return MayBeServedElsewhere(session) && !has_run_out;
}

}  // namespace

void LossReports::Report(Hold& hold, LossReason reason, bool gone) {
  const Session& session = *hold.session;
  // After a takeover the key is still held.
  const bool for_watchers = reason != LossReason::kTakenOver;
  if (!NeedsProof(hold, reason, ctx_.now)) {
    RecordLost(hold, reason, ctx_);
    if (for_watchers) ctx_.publisher.PublishLost(hold, reason);
    return;
  }
  Pending& pending = Defer(hold, reason);
  pending.for_watchers = for_watchers;
  pending.release_is_proof = session.stationary() && session.channel() != 0;
  // A tentative epoch is shared with other attempts, so the store's response would prove nothing.
  if (gone || !ctx_.store_up || !session.confirmed()) return;
  ctx_.outbox.Request(ReadHoldOp(hold.ref()), ForLossProof{hold.hold_id});
}

void LossReports::ReportUnreleased(Hold& hold, bool closed_by_client) {
  if (hold.partial || hold.end_recorded) return;
  const LossReason reason = ReasonForGivingUp(hold, LossReason::kSessionClosed, ctx_);
  if (closed_by_client || !MayBeServedElsewhere(*hold.session))
    return RecordLost(hold, reason, ctx_);
  Pending& pending = Defer(hold, reason);
  pending.awaits_release = true;
  pending.may_have_retry = hold.session->stationary();
}

bool LossReports::ReportExpired(Hold& hold) {
  const Session& session = *hold.session;
  const bool unreceived = !session.stationary() && MayBeServedElsewhere(session) &&
                          !hold.taken_over && WasGrantedToNobody(session, hold.granted);
  if (!(session.stationary() || unreceived) || !session.confirmed() || !ctx_.store_up) return false;
  if (hold.end_recorded || hold.being_released()) return false;
  ReportUnreleased(hold, /*closed_by_client=*/false);
  Pending* const pending = Find(hold.hold_id);
  if (pending == nullptr) return false;
  pending->unreceived = unreceived;
  pending->to_release = hold.ref();
  ctx_.outbox.Request(ReadHoldOp(hold.ref()), ForLossProof{hold.hold_id});
  return true;
}

void LossReports::ReportMissing(const Session& session, const KnownHold& known) {
  const HistoryEvent loss{.kind = HistoryEvent::Kind::kLost,
                          .reason = LossReason::kLeaseExpired,
                          .at = ctx_.now,
                          .token = known.valid->token,
                          .name = known.name,
                          .owner = known.owner,
                          .hold_id = known.hold_id,
                          .note = known.note,
                          .session = session.session_id,
                          .actor = session.client_name,
                          .client = session.client};
  Defer(session, {.event = loss, .mode = known.mode});
}

LossReports::Pending& LossReports::Defer(Hold& hold, LossReason reason) {
  hold.end_recorded = true;
  return Defer(*hold.session, {.event = LossEventOf(hold, reason, ctx_.now), .mode = hold.mode});
}

LossReports::Pending& LossReports::Defer(const Session& session, Pending pending) {
  DropOldest();
  const Id id{session.stationary() ? 0 : session.channel(), ++last_serial_};
  const auto [entry, is_new] = by_hold_.try_emplace(pending.event.hold_id, id);
  // The hold has been here before, under an earlier record of its session.
  if (!is_new) pending_.erase(std::exchange(entry->second, id));
  order_.push_back(id);
  return pending_[id] = std::move(pending);
}

void LossReports::DropOldest() {
  for (; !order_.empty(); order_.pop_front()) {
    const auto oldest = pending_.find(order_.front());
    if (oldest == pending_.end()) continue;
    const HistoryEvent& event = oldest->second.event;
    if (order_.size() < kMaxPendingReports && ctx_.now < event.at + kMaxPendingTime) return;
    by_hold_.erase(event.hold_id);
    pending_.erase(oldest);
  }
}

LossReports::Pending* LossReports::Find(const SharedText& hold_id) {
  if (by_hold_.empty()) return nullptr;
  const auto found = by_hold_.find(hold_id);
  return found == by_hold_.end() ? nullptr : &pending_.at(found->second);
}

void LossReports::Confirm(const SharedText& hold_id) {
  const auto found = by_hold_.find(hold_id);
  if (found == by_hold_.end()) return;
  const Id id = found->second;
  by_hold_.erase(found);
  const Pending& pending = pending_.at(id);
  if (pending.for_watchers) ctx_.publisher.PublishLost(pending.event, pending.mode);
  RecordLost(pending.event, ctx_);
  pending_.erase(id);
}

void LossReports::ConfirmAll(uint64_t channel, BootTime until) {
  while (true) {
    const auto first = pending_.lower_bound(Id{channel, 0});
    if (first == pending_.end() || first->first.first != channel) return;
    if (first->second.event.at > until) return;
    Confirm(first->second.event.hold_id);
  }
}

void LossReports::NoteAbandoned(Pending& pending) {
  if (std::exchange(pending.in_history, true)) return;
  HistoryEvent& event = ctx_.telemetry.history.routine.Next();
  event = pending.event;
  event.kind = HistoryEvent::Kind::kAbandoned;
  RecordJobEnd(event, /*hold=*/nullptr, ctx_);
}

void LossReports::OnAdded(const Hold& hold) {
  if (!hold.taken_over || hold.lost) return;
  if (const auto earlier = by_hold_.extract(hold.hold_id)) pending_.erase(earlier.mapped());
}

void LossReports::OnDropped(const Hold& hold) {
  Pending* const pending = Find(hold.hold_id);
  if (pending != nullptr && !pending->awaits_release) NoteAbandoned(*pending);
}

void LossReports::OnChecked(const ForLossProof& asked, const StoreReply& reply) {
  const auto* const stored = std::get_if<Granted>(&reply.result);
  Pending* const pending = Find(asked.hold_id);
  if (pending == nullptr || !pending->to_release.has_value()) {
    if (stored != nullptr) Confirm(asked.hold_id);
    return;
  }
  HoldRef hold = *std::exchange(pending->to_release, std::nullopt);
  if (stored != nullptr && (pending->unreceived || stored->owner_count > stored->hold_count))
    ctx_.publisher.PublishReplaced(pending->event, pending->mode);
  Key& key = ctx_.keys.FindOrAdd(hold.name);
  ctx_.requests.AddCleanup(key, std::move(hold), {.timed_out = true});
}

void LossReports::OnCleanup(const KeyRequest& request, const StoreReply& reply) {
  Pending* const pending = Find(request.ref.hold_id);
  if (pending == nullptr) return;
  const auto* const released = std::get_if<Released>(&reply.result);
  if (released == nullptr) return NoteAbandoned(*pending);
  const bool has_retry = pending->may_have_retry && released->owner_count > 0;
  has_retry || pending->unreceived ? NoteAbandoned(*pending) : Confirm(request.ref.hold_id);
}

void LossReports::Observe(const LostAck& command) {
  const Pending* const pending = Find(command.hold_id);
  const Session* const session = ctx_.sessions.OfChannel(command.head.reply_to.channel);
  if (pending == nullptr || session == nullptr) return;
  if (session->session_id == pending->event.session) Confirm(command.hold_id);
}

void LossReports::Observe(const Ping& command) {
  const uint64_t channel = command.head.reply_to.channel;
  const BootTime now = command.head.received;
  const auto first = pending_.lower_bound(Id{channel, 0});
  if (first == pending_.end() || first->first.first != channel) return;
  // What a client sent before it left arrives all at once, after a pause of the daemon or of the
  // network. So one ping proves nothing.
  BootTime& earlier = first->second.first_ping;
  earlier = std::min(earlier, now);
  if (now - earlier >= kStaleInput) ConfirmAll(channel, BootTime(earlier));
}

void LossReports::Observe(const ChannelClosed& command) {
  if (command.how != StreamEnd::kFinished || pending_.empty()) return;
  const Session* const session = ctx_.sessions.OfChannel(command.channel);
  if (session != nullptr && session->confirmed()) ConfirmAll(command.channel, ctx_.now);
}

void LossReports::Observe(const Release& command) {
  const Pending* const pending = Find(command.hold_id);
  if (pending == nullptr || !pending->release_is_proof || !command.command_id.empty()) return;
  if (pending->event.owner == command.owner) Confirm(command.hold_id);
}

}  // namespace holdfast::engine
