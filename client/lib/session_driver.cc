// SPDX-License-Identifier: Apache-2.0
#include "client/lib/session_driver.h"

#include <algorithm>
#include <random>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "client/lib/process_metadata.h"
#include "client/lib/transport_failure.h"
#include "src/base/durations.h"
#include "src/base/status.h"

namespace holdfast::client {
namespace {

// A timeout is for a daemon that does not respond. A process that was stalled itself (Ctrl-Z, a
// paused virtual machine) may have an unread response. So a wait has steps, and none counts for
// more than twice its length.
constexpr absl::Duration kWaitStep = absl::Milliseconds(250);
// gRPC shows a GOAWAY only in the channel's state, and a wait for that cannot be cancelled.
constexpr absl::Duration kGoawayPollInterval = absl::Milliseconds(500);
// How long gRPC may take to finish a stream that was reset.
constexpr absl::Duration kResetTimeout = absl::Seconds(1);

absl::Status NoResponseTo(absl::string_view what, absl::Duration after) {
  return NoResponseError(
      absl::StrCat("the daemon did not respond to ", what, " within ", DurationText(after)));
}

std::string RandomPrefix() {
  std::random_device random;
  std::string prefix;
  for (int i = 0; i < 4; ++i) absl::StrAppendFormat(&prefix, "%08x", random());
  return prefix + "-";
}

SessionMachine::Options MachineOptions(const SessionOptions& options) {
  return {.client_name = options.client_name,
          .ttl = options.ttl,
          .max_ping_interval = options.max_ping_interval,
          .stop_time = options.stop_time,
          .open_timeout = options.open_timeout,
          .patience = options.patience,
          .reconnect_grace = options.reconnect_grace,
          .release_on_disconnect = options.release_on_disconnect,
          .release_at_exit = options.release_at_exit,
          .away_timeout = options.away_timeout,
          .failover_time = options.failover_time,
          .command_id_prefix = options.reconnect ? RandomPrefix() : ""};
}

}  // namespace

SessionDriver::SessionDriver(SessionOptions options)
    : options_(std::move(options)), machine_(MachineOptions(options_), Backoff::SeededRandom()) {}

absl::Status SessionDriver::Open(const std::shared_ptr<grpc::Channel>& channel) {
  dials_.push_back({.stream = kFirstStream, .attempt = {}});
  StartStream(kFirstStream, {channel, options_.address});
  Lock lock(mutex_);
  Wait(lock, options_.open_timeout, [&] { return machine_.has_opened() || machine_.over(); });
  if (machine_.has_opened()) {
    timer_thread_ = std::thread([this] { RunTimer(); });
    return absl::OkStatus();
  }
  if (!machine_.over()) {
    machine_.Close(clock_.Now());  // an `opened` that arrives now would have no timer thread
    return NoResponseTo("the request to open a session", options_.open_timeout);
  }
  const absl::Status& end = machine_.end_status();
  return end.ok() ? absl::UnavailableError("the daemon ended the session at once") : end;
}

void SessionDriver::Close() {
  const Lock one_at_a_time(close_mutex_);
  Lock lock(mutex_);
  machine_.Close(clock_.Now());
  WakeWaiters();
  Flush(std::move(lock));
  lock = Lock(mutex_);
  Wait(lock, absl::InfiniteDuration(), [&] { return machine_.over(); });
  WakeWaiters();
  stopping_ = true;
  lock.unlock();
  timer_.Wake();
  dial_wanted_.notify_one();
  if (timer_thread_.joinable()) timer_thread_.join();
  if (dial_thread_.joinable()) dial_thread_.join();

  CleanUpStreams(Lock(mutex_));
  lock.lock();
  Wait(lock, kResetTimeout, [&] {
    return std::ranges::all_of(streams_, [](const auto& item) { return item.second.ended; });
  });
  const std::map<StreamId, Stream> streams = std::exchange(streams_, {});
  lock.unlock();
  for (const auto& [id, stream] : streams) Link::Abandon(stream.link);
}

absl::StatusOr<v1::SessionReply> SessionDriver::Call(v1::SessionCommand command,
                                                     absl::Duration timeout,
                                                     const std::stop_token& stop) {
  // Declared before the lock, because its destructor waits for a running callback.
  const std::stop_callback on_stop(stop, [this] {
    const Lock stopping(mutex_);
    WakeWaiters();
  });
  Lock lock(mutex_);
  BootTime begun = clock_.Now();
  if (IsAcquire(command)) CheckGoaway();
  if (absl::Status admitted = machine_.Admit(command, begun); !admitted.ok()) return admitted;
  const auto why_futile = [&](const v1::SessionCommand& waiting) {
    absl::Status why = machine_.WhyFutile(waiting, begun, clock_.Now());
    if (!stop.stop_requested() || machine_.over()) return why;
    return Fail(Reason::kCancelled, "", "stop was requested");
  };
  const auto why_no_reply = [&](const v1::SessionCommand& waiting) {
    absl::Status why = why_futile(waiting);
    const absl::Duration waited = std::min(timeout, clock_.Now() - begun);
    why.Update(NoResponseTo("a command", absl::Floor(waited, absl::Milliseconds(100))));
    return why;
  };

  // Only acquires wait for room: a release that is held back would leave its hold renewed.
  if (IsAcquire(command) && machine_.full()) {
    Wait(lock, timeout, [&] { return !machine_.full() || !why_futile(command).ok(); });
    if (machine_.full() || !why_futile(command).ok()) return why_no_reply(command);
    ShortenWait(clock_.Now() - begun, command);
    begun = clock_.Now();
  }
  const SessionMachine::Pending& pending = machine_.Submit(std::move(command), begun);
  // Callers that have a reply will run soon, and the last of them sends what the others have asked
  // for, so that the commands share one message.
  if (machine_.unread_replies() == 0) {
    Flush(std::move(lock));
    lock = Lock(mutex_);
  }

  Wait(lock, timeout,
       [&] { return pending.reply.has_value() || !why_futile(pending.command).ok(); });
  if (pending.reply.has_value()) {
    const bool was_full = machine_.full();
    v1::SessionReply reply = machine_.TakeReply(pending);
    if (was_full) WakeWaiters();
    if (machine_.unread_replies() == 0) Flush(std::move(lock));
    return reply;
  }
  absl::Status why = why_no_reply(pending.command);
  const bool only_delayed = pending.command.has_feed() && machine_.DelaysFeed(begun);
  machine_.Abandon(pending, clock_.Now());
  Flush(std::move(lock));
  if (only_delayed) return v1::SessionReply();
  return why;
}

void SessionDriver::OnMessage(StreamId stream, v1::SessionResponse& message) {
  Lock lock(mutex_);
  machine_.OnMessage(stream, message, clock_.Now());
  Notify(std::move(lock));
}

void SessionDriver::OnLinkEnd(StreamId stream, const absl::Status& end) {
  Lock lock(mutex_);
  machine_.OnStreamEnd(stream, end, clock_.Now());
  if (const auto it = streams_.find(stream); it != streams_.end()) it->second.ended = true;
  timer_.Wake();
  Notify(std::move(lock));
}

void SessionDriver::RunTimer() {
  for (Lock lock(mutex_); !stopping_; lock = Lock(mutex_)) {
    if (machine_.watches_for_goaway()) CheckGoaway();
    const BootTime now = clock_.Now();
    // It also wakes for other reasons, and a tick visits every hold.
    if (machine_.next_tick() <= now) machine_.Tick(now);
    timer_due_ = machine_.next_tick();
    if (machine_.watches_for_goaway()) timer_due_ = std::min(timer_due_, now + kGoawayPollInterval);
    const BootTime due = timer_due_;
    QueueEffects();
    if (!dials_.empty() && !dial_thread_.joinable()) {
      dial_thread_ = std::thread([this] { RunDials(); });
    }
    Flush(std::move(lock));
    Notify(Lock(mutex_));
    CleanUpStreams(Lock(mutex_));
    timer_.WaitUntil(due);
  }
}

void SessionDriver::RunDials() {
  for (;;) {
    Lock lock(mutex_);
    dial_wanted_.wait(lock, [&] { return stopping_ || !dials_.empty(); });
    if (stopping_) return;
    const ConnectStream dial = dials_.front();
    lock.unlock();
    const absl::StatusOr<DialedChannel> dialed = options_.reconnect(dial.attempt);
    if (dialed.ok()) {
      StartStream(dial.stream, *dialed);
      continue;
    }
    lock.lock();
    std::erase_if(dials_, [&](const ConnectStream& each) { return each.stream == dial.stream; });
    // Without its reason: a file that cannot be read now must not end the session.
    machine_.OnStreamEnd(dial.stream, absl::UnavailableError(dialed.status().message()),
                         clock_.Now());
    Notify(std::move(lock));
  }
}

void SessionDriver::StartStream(StreamId stream, const DialedChannel& dialed) {
  std::optional<v1::ClientProcess> process = DescribeProcess(dialed.address);
  const auto link = std::make_shared<Link>(dialed.channel, stream, static_cast<Listener*>(this));
  Lock lock(mutex_);
  const auto is_this = [&](const ConnectStream& each) { return each.stream == stream; };
  if (std::erase_if(dials_, is_this) == 0) return;  // it was dropped meanwhile
  streams_[stream] = {.link = link, .address = dialed.address};
  machine_.OnConnected(stream, std::move(process), clock_.Now());
  QueueEffects();
  lock.unlock();
  link->Start();
}

std::string SessionDriver::Address() {
  const Lock lock(mutex_);
  const auto it = streams_.find(machine_.stream());
  return it == streams_.end() || machine_.moving() ? std::string() : it->second.address;
}

void SessionDriver::QueueEffects() {
  bool wakes_timer = machine_.next_tick() < timer_due_;
  for (StreamEffect& effect : machine_.TakeEffects(clock_.Now())) {
    if (auto* const send = std::get_if<SendMessage>(&effect)) {
      const auto it = streams_.find(send->stream);
      if (it == streams_.end()) continue;
      it->second.link->Add(std::move(send->message), machine_.max_commands_per_message());
    } else if (const auto* const drop = std::get_if<DropStream>(&effect)) {
      std::erase_if(dials_, [&](const ConnectStream& each) { return each.stream == drop->stream; });
      const auto it = streams_.find(drop->stream);
      if (it != streams_.end()) wakes_timer = it->second.needs_reset = true;
    } else {
      dials_.push_back(std::get<ConnectStream>(effect));
      dial_wanted_.notify_one();
    }
  }
  if (!wakes_timer) return;
  timer_due_ = std::min(timer_due_, machine_.next_tick());
  timer_.Wake();
}

void SessionDriver::CheckGoaway() {
  const auto it = streams_.find(machine_.stream());
  if (it != streams_.end() && it->second.link->IsGoingAway()) {
    machine_.OnGoaway(it->first, clock_.Now());
  }
}

void SessionDriver::Flush(Lock lock) {
  QueueEffects();
  const auto it = streams_.find(machine_.stream());
  const std::shared_ptr<Link> link = it == streams_.end() ? nullptr : it->second.link;
  lock.unlock();
  if (link != nullptr) link->Flush();
}

void SessionDriver::Notify(Lock lock) {
  QueueEffects();
  const std::vector<SessionEvent> events = machine_.TakeEvents();
  const auto ready = ReadyWaiters();
  lock.unlock();
  // A thread that is woken under the mutex blocks on it at once, and needs a second wake-up.
  for (const auto& waiter : ready) waiter->wake.notify_one();
  if (!options_.on_event) return;
  for (const SessionEvent& event : events) options_.on_event(event);
}

// gRPC may run a link's last reaction inside either step, so neither happens on gRPC's threads.
void SessionDriver::CleanUpStreams(Lock lock) {
  std::vector<std::shared_ptr<Link>> dropped;
  std::vector<std::shared_ptr<Link>> ended;
  for (auto it = streams_.begin(); it != streams_.end();) {
    Stream& stream = it->second;
    if (stream.ended) {
      ended.push_back(std::move(stream.link));
      it = streams_.erase(it);
      continue;
    }
    if (std::exchange(stream.needs_reset, false)) dropped.push_back(stream.link);
    ++it;
  }
  lock.unlock();
  for (const auto& link : dropped) link->BreakOff();
}

void SessionDriver::Wait(Lock& lock, absl::Duration timeout, const std::function<bool()>& is_done) {
  const auto waiter = std::make_shared<Waiter>();
  waiter->is_done = &is_done;
  const auto position = waiters_.insert(waiters_.end(), waiter);
  while (!is_done() && timeout > absl::ZeroDuration()) {
    const absl::Duration step = std::min(timeout, kWaitStep);
    const BootTime start = clock_.Now();
    waiter->wake.wait_for(lock, absl::ToChronoNanoseconds(step));
    timeout -= std::min(clock_.Now() - start, 2 * step);
  }
  waiters_.erase(position);
}

std::vector<std::shared_ptr<SessionDriver::Waiter>> SessionDriver::ReadyWaiters() const {
  std::vector<std::shared_ptr<Waiter>> ready;
  for (const auto& waiter : waiters_) {
    if ((*waiter->is_done)()) ready.push_back(waiter);
  }
  return ready;
}

void SessionDriver::WakeWaiters() {
  for (const auto& waiter : ReadyWaiters()) waiter->wake.notify_one();
}

}  // namespace holdfast::client
