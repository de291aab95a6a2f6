// SPDX-License-Identifier: Apache-2.0
//
// One turn of the engine's loop: in with what came, out with what follows from it.
#include <algorithm>

#include "server/loop/engine_loop_impl.h"
#include "server/loop/routable.h"
#include "server/process/log.h"
#include "src/base/status.h"

namespace holdfast::server {
namespace {

// libuv's timers count a clock that stands still while the machine sleeps. Looking at the boot
// clock at least that often bounds how late a deadline is noticed after a suspend.
constexpr absl::Duration kLongestNap = absl::Seconds(1);
// Answers that come from within Flush() are worked off in the same turn, but the loop must get to
// its sockets, and to others' commands, now and then. One round may be much work.
constexpr int kMaxRoundsPerTurn = 64;
constexpr absl::Duration kRoundsEndAfter = absl::Milliseconds(5);
// What the commands of one turn are answered with is in memory all at once, and others wait for it:
// so a turn takes fewer of them while they are slow.
constexpr size_t kMaxCommandsPerTurn = 1024;
// Who has much under way is served in two parts: while the store works on the first the next is
// taken in, and while the client reads one the store has the other. Else they would all wait for
// each other, by turns. What follows upon a part comes together again, and is not to be parted once
// more: so there is a least size, larger where there is more.
constexpr size_t kLeastPart = 32;
constexpr size_t kFewCommands = 128;
constexpr size_t kLeastOfMany = 128;
// Where the store answers at once, each part costs it a transaction, and parts never grow together
// again: so no small one is cut off from many.
constexpr size_t kLeastAtOnce = 96;
constexpr size_t kMinCommandsPerTurn = CommandQueue::kPortion;
constexpr absl::Duration kShortTurn = absl::Milliseconds(3);
constexpr absl::Duration kLongTurn = absl::Milliseconds(6);

// Also of an event that was moved out.
bool IsGrant(const engine::Event& event) {
  const auto* reply = std::get_if<engine::Reply>(&event.body);
  return reply != nullptr && (std::holds_alternative<engine::Grant>(reply->result) ||
                              std::holds_alternative<engine::AllGranted>(reply->result));
}

uint64_t CeilMillis(absl::Duration d) {
  return static_cast<uint64_t>(absl::ToInt64Milliseconds(absl::Ceil(d, absl::Milliseconds(1))));
}

}  // namespace

void EngineLoop::Impl::OnStoreEvent(StoreEvent event) {
  const bool tells = event.kind == StoreEvent::Kind::kUp || event.kind == StoreEvent::Kind::kDown;
  if (tells && !std::exchange(heard_of_store_, true)) store_heard_of_.set_value();
  switch (event.kind) {
    case StoreEvent::Kind::kUp:
      LogInfo("the store is reachable", {{"store", store_description}, {"detail", event.detail}});
      probe_->OnStoreUp();
      if (hooks_.on_store_up) hooks_.on_store_up(event.server_id);
      break;
    case StoreEvent::Kind::kDown:
      store_error_ = event.detail;
      LogError("the store is unreachable; nothing is granted or renewed until it returns",
               {{"store", store_description}, {"detail", event.detail}});
      break;
    case StoreEvent::Kind::kForgot:
      LogWarn("the store may have lost data; reclaiming this daemon's locks",
              {{"store", store_description}});
      break;
    case StoreEvent::Kind::kGrace:
      grace_log_.Report(event.remaining, event.detail, store_description, clock_.Now());
      break;
    case StoreEvent::Kind::kWake:
    case StoreEvent::Kind::kContended:
    case StoreEvent::Kind::kForced:
    case StoreEvent::Kind::kNews:
    case StoreEvent::Kind::kNewsMissed:
    case StoreEvent::Kind::kAudience:
    case StoreEvent::Kind::kPartialStall:
      break;
  }
  engine_.OnStoreEvent(event, ToldAt());
  if (fleet_ != nullptr &&
      (event.kind == StoreEvent::Kind::kUp || event.kind == StoreEvent::Kind::kForgot)) {
    fleet_->Republish();
  }
}

size_t EngineLoop::Impl::PartOf(size_t waiting) const {
  if (answers_at_once_ && waiting >= kLeastAtOnce) {
    return waiting < 2 * kLeastAtOnce ? waiting : waiting / 2;
  }
  if (unanswered_ > waiting / 2) return waiting;  // the store has the other part
  if (waiting <= kFewCommands) return std::max(waiting / 2, kLeastPart);
  return std::max(waiting / 2, kLeastOfMany);
}

void EngineLoop::Impl::TakeCommands() {
  const size_t part = full_turn_ ? commands_per_turn_ : PartOf(queue_.size());
  full_turn_ = queue_.Take(std::min(commands_per_turn_, part), portions_);
  if (portions_.empty()) return;
  turn_began_ = clock_.Now();
  for (const CommandQueue::Portion& portion : portions_) TakePortion(portion, turn_began_);
  if (full_turn_) WakeForMore();
}

void EngineLoop::Impl::TakePortion(const CommandQueue::Portion& portion, BootTime now) {
  Batch& batch = *portion.batch;
  if (portion.begins && batch.sink != nullptr) sinks_[batch.channel] = std::move(batch.sink);
  for (engine::Command& command : portion.commands) {
    const auto* const closed = std::get_if<engine::ChannelClosed>(&command);
    if (closed != nullptr && !closed->awaits_end) closed_.push_back(batch.channel);
    if (fleet_ != nullptr) fleet_->OnCommand(command);
    if (handovers_ != nullptr) handovers_->OnCommand(command);
    engine_.Handle(std::move(command), now);
  }
  if (!portion.ends) return;
  batch.held.GiveBack();
  if (batch.tell_taken) taken_.push_back(batch.channel);
}

void EngineLoop::Impl::MeasureTurn(BootTime now) {
  if (turn_began_.is_infinite()) return;  // no commands came in
  const absl::Duration spent = now - std::exchange(turn_began_, BootTime::Infinite());
  // Who has something must not lose it because others want something.
  const bool timers_are_late = engine_.status().timers_are_late;
  if (spent > kLongTurn || timers_are_late) {
    commands_per_turn_ = std::max(commands_per_turn_ / 2, kMinCommandsPerTurn);
  } else if (spent < kShortTurn && full_turn_) {
    commands_per_turn_ = std::min(commands_per_turn_ * 2, kMaxCommandsPerTurn);
  }
}

void EngineLoop::Impl::EndTurn() {
  BootTime now = clock_.Now();
  const BootTime rounds_end = now + kRoundsEndAfter;
  if (engine_.NextDeadline() <= now) engine_.Advance(now);
  if (fleet_ != nullptr) fleet_->Send();
  bool flushed = false;
  for (int round = 0;; ++round) {
    engine_.TakeOutput(&out_);
    std::move(out_.events.begin(), out_.events.end(), std::back_inserter(events_));
    if (out_.requests.empty() && flushed) break;
    for (StoreRequest& request : out_.requests) {
      if (HasAnswer(request)) {
        if (unanswered_++ == 0) asked_at_ = now;
        silence_->NoteRequest(now);
      }
      store_->Submit(std::move(request));
    }
    const bool asked = unanswered_ > 0;
    if (round == kMaxRoundsPerTurn || (flushed && clock_.Now() > rounds_end)) {
      Wake();
      break;
    }
    store_->Flush();
    if (asked) answers_at_once_ = unanswered_ == 0;
    flushed = true;
  }
  NoticeServing(clock_.Now());  // the store may have ended a grace period in this turn
  const engine::EngineStatus status = engine_.status();
  if (handovers_ != nullptr && handovers_->Poll(events_, status.draining)) WakeForMore();
  if (fleet_ != nullptr && fleet_->Exchange(events_, status)) WakeForMore();
  Deliver(events_);
  events_.clear();
  // If the answers are about to come, after them.
  const bool by_helper = std::this_thread::get_id() == helper_;
  if (by_helper) has_to_tell_ = will_wait_ && WillAnswerSoon() && !taken_.empty();
  if (!by_helper || !has_to_tell_) TellTaken();
  // Only now: an answer that crossed its channel's end finds the sink, which may have to undo it.
  for (const uint64_t channel : closed_) sinks_.erase(channel);
  closed_.clear();
  now = clock_.Now();
  MeasureTurn(now);
  loss_log_->Poll(now);
  revocations_.Poll();
  if (drained_.has_value()) {
    EndAllStreams();
    if (hooks_.on_drained) hooks_.on_drained(*std::exchange(drained_, std::nullopt));
  }
  ArmTimer(now);
  turns.fetch_add(1, std::memory_order_relaxed);
}

void EngineLoop::Impl::TellTaken() {
  for (const uint64_t channel : taken_) {
    if (const auto sink = sinks_.find(channel); sink != sinks_.end()) sink->second->OnTaken();
  }
  taken_.clear();
}

// One call a channel: the sinks make one message of it. Whoever got a lock is told first: a write
// takes its time, and somebody may be about to work.
void EngineLoop::Impl::Deliver(std::vector<engine::Event>& events) {
  const auto earlier = [](const engine::Event& a, const engine::Event& b) {
    return a.channel < b.channel;
  };
  if (!std::is_sorted(events.begin(), events.end(), earlier)) {
    std::stable_sort(events.begin(), events.end(), earlier);
  }
  for (const bool granted : {true, false}) {
    for (size_t begin = 0; begin < events.size();) {
      size_t end = begin + 1;
      while (end < events.size() && events[end].channel == events[begin].channel) ++end;
      const absl::Span<engine::Event> all = absl::MakeSpan(events).subspan(begin, end - begin);
      if (std::any_of(all.begin(), all.end(), IsGrant) == granted) DeliverTo(all[0].channel, all);
      begin = end;
    }
  }
}

void EngineLoop::Impl::DeliverTo(uint64_t channel, absl::Span<engine::Event> events) {
  if (channel == 0) {
    for (const engine::Event& event : events) {
      if (const auto* done = std::get_if<engine::DrainDone>(&event.body)) drained_ = *done;
    }
    return;
  }
  const auto sink = sinks_.find(channel);
  if (sink != sinks_.end() && !sink->second->Deliver(events)) sinks_.erase(sink);
}

// Only after that is the daemon told, so that it does not cut off what is still on its way.
void EngineLoop::Impl::EndAllStreams() {
  const absl::Status status =
      Fail(Reason::kDraining, "", "the daemon has shut down; connect to another daemon");
  for (const auto& [channel, sink] : std::exchange(sinks_, {})) {
    engine::Event end{channel, engine::EndStream{status}};
    sink->Deliver(absl::MakeSpan(&end, 1));
  }
}

void EngineLoop::Impl::NoticeServing(BootTime now) {
  const engine::EngineStatus status = engine_.status();
  const bool silent = silence_->IsSilent(now);
  const bool routable = CheckRoutable(status, silent, probe_->refusing()).ok();
  if (silent && routable_ == true)
    LogWarn("the store does not respond; health checks fail until it does");
  if (std::exchange(routable_, routable) != routable && hooks_.on_routable)
    hooks_.on_routable(routable);
  in_grace_ = status.grace_until > now;
  const bool serving = routable && !in_grace_ && !probe_->awaits_first_grant();
  if (serving_ == serving) return;
  serving_ = serving;
  if (hooks_.on_serving) hooks_.on_serving(serving);
}

void EngineLoop::Impl::ArmTimer(BootTime now) {
  BootTime next = engine_.NextDeadline();
  if (in_grace_) next = std::min(next, engine_.status().grace_until);
  if (next.is_infinite()) {
    uv_timer_stop(&timer_);
  } else if (next != armed_for_ || uv_is_active(reinterpret_cast<uv_handle_t*>(&timer_)) == 0) {
    const absl::Duration left = std::clamp(next - now, absl::ZeroDuration(), kLongestNap);
    // The loop's own idea of the time is as old as the turn.
    uv_update_time(timer_.loop);
    uv_timer_start(
        &timer_, [](uv_timer_t*) {}, CeilMillis(left), 0);
  }
  armed_for_ = next;
}

}  // namespace holdfast::server
