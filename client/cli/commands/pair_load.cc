// SPDX-License-Identifier: Apache-2.0
#include "client/cli/commands/pair_load.h"

#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "absl/strings/str_cat.h"
#include "client/lib/convert.h"
#include "client/lib/transport_failure.h"

namespace holdfast::cli {
namespace {

// For a daemon that does not answer, beyond the time that is measured.
constexpr absl::Duration kPairTimeout = absl::Seconds(10);

}  // namespace

PairLoad::PairLoad(const std::shared_ptr<grpc::Channel>& channel, std::string ns)
    : ns_(std::move(ns)),
      prefix_(absl::StrCat("holdfast-bench/", getpid(), "-", clock_.Now().nanos(), "/")),
      link_(channel, client::kFirstStream, this) {}

absl::StatusOr<PairFigures> PairLoad::Run(absl::Duration span) {
  span_ = span / 2;
  v1::SessionRequest first;
  v1::SessionOpen& open = *first.mutable_open();
  open.set_protocol(1);
  open.set_client_name("holdfast bench");
  open.mutable_ttl();  // 0: nothing but the stream stands for it, so there are no pings
  link_.Add(std::move(first), 1);
  link_.Start();

  std::unique_lock<std::mutex> lock(mutex_);
  const auto wait = [&](absl::Duration limit, const bool& until) {
    const std::chrono::nanoseconds nanos(absl::ToInt64Nanoseconds(limit));
    return changed_.wait_for(lock, nanos, [&] { return until || link_ended_; });
  };
  if (!wait(span + kPairTimeout, over_)) {
    failure_ = client::NoResponseError("the daemon stopped responding");
  }
  lock.unlock();
  v1::SessionRequest close;
  close.set_close(true);
  link_.Add(std::move(close), limits::kMaxCommandsPerMessage);
  link_.Flush();
  lock.lock();
  if (!wait(absl::Seconds(1), link_ended_)) {
    lock.unlock();
    link_.BreakOff();
    lock.lock();
    changed_.wait(lock, [this] { return link_ended_; });
  }
  if (!failure_.ok()) return failure_;
  std::sort(figures_.alone.begin(), figures_.alone.end());
  return std::move(figures_);
}

void PairLoad::OnMessage(client::StreamId /*stream*/, v1::SessionResponse& message) {
  for (const v1::SessionEvent& event : message.events()) {
    if (event.has_opened()) {
      max_commands_ = std::max<uint32_t>(event.opened().max_commands_per_message(), 1);
      Begin(1);
    } else if (event.has_reply()) {
      OnReply(event.reply());
    }
  }
  if (!next_.commands().empty()) link_.Add(std::exchange(next_, {}), max_commands_);
}

void PairLoad::OnLinkEnd(client::StreamId /*stream*/, const absl::Status& end) {
  const std::lock_guard<std::mutex> lock(mutex_);
  if (!over_ && failure_.ok()) {
    failure_ = end.ok() ? absl::UnavailableError("the daemon ended the session") : end;
  }
  link_ended_ = true;
  changed_.notify_all();
}

void PairLoad::OnReply(const v1::SessionReply& reply) {
  const auto asked = numbers_.extract(reply.request_id());
  if (asked.empty()) return;
  const size_t number = asked.mapped();
  if (reply.has_error()) return End(client::StatusOf(reply.error()));
  if (reply.has_release()) return OnPair(number);
  if (!reply.acquire().has_grant())
    return End(absl::InternalError("another client holds the benchmark's key"));
  const v1::Grant& grant = reply.acquire().grant();
  v1::SessionCommand command = Command(number);
  command.mutable_release()->set_namespace_(grant.namespace_());
  command.mutable_release()->set_key(grant.key());
  command.mutable_release()->set_owner(grant.owner());
  command.mutable_release()->set_hold_id(grant.hold_id());
  *next_.add_commands() = std::move(command);
}

void PairLoad::OnPair(size_t number) {
  const BootTime now = clock_.Now();
  ++count_;
  if (!many_) {
    const std::lock_guard<std::mutex> lock(mutex_);
    figures_.alone.push_back(now - sent_);
  }
  if (now < begin_ + span_) return Acquire(number);
  if (--under_way_ > 0) return;
  if (!many_) {
    many_ = true;
    return Begin(kPairsAtOnce);
  }
  {
    const std::lock_guard<std::mutex> lock(mutex_);
    figures_.per_second = count_ / absl::ToDoubleSeconds(now - begin_);
  }
  End(absl::OkStatus());
}

void PairLoad::Begin(size_t pairs) {
  count_ = 0;
  under_way_ = pairs;
  begin_ = clock_.Now();
  for (size_t number = 0; number < pairs; ++number) Acquire(number);
}

v1::SessionCommand PairLoad::Command(size_t number) {
  v1::SessionCommand command;
  command.set_request_id(++last_id_);
  numbers_[last_id_] = number;
  return command;
}

void PairLoad::Acquire(size_t number) {
  v1::SessionCommand command = Command(number);
  command.mutable_acquire()->set_namespace_(ns_);
  command.mutable_acquire()->set_key(absl::StrCat(prefix_, number));
  sent_ = clock_.Now();
  *next_.add_commands() = std::move(command);
}

void PairLoad::End(const absl::Status& failure) {
  const std::lock_guard<std::mutex> lock(mutex_);
  if (!over_) failure_ = failure;
  over_ = true;
  changed_.notify_all();
}

}  // namespace holdfast::cli
