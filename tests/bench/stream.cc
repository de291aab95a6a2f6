// SPDX-License-Identifier: Apache-2.0
#include "tests/bench/stream.h"

#include <algorithm>
#include <random>
#include <utility>

#include "absl/strings/str_cat.h"
#include "src/base/limits.h"

namespace holdfast::bench {
namespace {

constexpr absl::Duration kSilenceLimit = absl::Seconds(10);
constexpr int kSessionTtlSeconds = 600;

std::string RandomIdPrefix() {
  std::random_device random;
  return absl::StrCat(absl::Hex(random()), absl::Hex(random()), absl::Hex(random()), "-");
}

}  // namespace

std::shared_ptr<grpc::Channel> Connect(const std::string& address) {
  StopSearchForDeadlocks();
  grpc::ChannelArguments arguments;
  arguments.SetInt(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL, 1);
  return grpc::CreateCustomChannel(address, grpc::InsecureChannelCredentials(), arguments);
}

Loop::~Loop() {
  queue_.Shutdown();
  void* tag = nullptr;
  bool ok = false;
  while (queue_.Next(&tag, &ok)) {
  }
}

absl::Status Loop::RunUntil(const std::function<bool()>& done) {
  while (broken_.ok() && !done()) {
    if (!Next()) return absl::UnavailableError("the daemon has fallen silent");
  }
  return broken_;
}

bool Loop::Next() {
  void* tag = nullptr;
  bool ok = false;
  absl::Duration limit = kSilenceLimit;
  if (!later_.empty()) limit = std::min(limit, later_.begin()->first - clock_.Now());
  const int64_t nanos = std::max(absl::ToInt64Nanoseconds(limit), int64_t{0});
  if (queue_.AsyncNext(&tag, &ok, gpr_time_from_nanos(nanos, GPR_TIMESPAN)) !=
      grpc::CompletionQueue::GOT_EVENT) {
    if (later_.empty()) return false;
    if (later_.begin()->first <= clock_.Now()) later_.extract(later_.begin()).mapped()();
    return true;
  }
  auto* step = static_cast<Stream::Step*>(tag);
  (step->stream->*step->done)(ok);
  return true;
}

void Loop::After(absl::Duration time, std::function<void()> then) {
  later_.emplace(clock_.Now() + time, std::move(then));
}

Stream::Stream(Loop* loop, const std::shared_ptr<grpc::Channel>& channel, Handler handler)
    : loop_(loop),
      handler_(std::move(handler)),
      id_prefix_(RandomIdPrefix()),
      stub_(v1::LockService::NewStub(channel)) {
  context_.set_wait_for_ready(true);
  v1::SessionOpen& open = *unsent_.emplace_back()->mutable_open();
  open.set_protocol(1);
  for (const char* feature : {"resume", "detach", "health"}) open.add_features(feature);
  open.set_client_name("bench");
  open.mutable_ttl()->set_seconds(kSessionTtlSeconds);
  ++under_way_;
  rpc_ = stub_->AsyncSession(&context_, &loop_->queue_, &started_);
}

Stream::~Stream() {
  closing_ = true;
  const auto wait = [this] {
    while (under_way_ > 0 && loop_->Next()) {
    }
  };
  // Only `close` releases the locks of a resumable session.
  if (opened_) {
    while (writing_ && loop_->Next()) {
    }
    ++under_way_;
    v1::SessionRequest last;
    last.set_close(true);
    rpc_->WriteLast(last, {}, &written_);
    wait();
  }
  context_.TryCancel();
  wait();
}

v1::SessionCommand& Stream::Add() {
  if (unsent_.empty() || unsent_.back()->commands_size() == int{limits::kMaxCommandsPerMessage}) {
    unsent_.emplace_back();
  }
  v1::SessionCommand& command = *unsent_.back()->add_commands();
  command.set_request_id(++last_id_);
  return command;
}

void Stream::SetCommandId(v1::SessionCommand& command) const {
  const auto set = [&](auto* request) {
    request->set_command_id(absl::StrCat(id_prefix_, command.request_id()));
  };
  if (command.has_acquire()) set(command.mutable_acquire());
  if (command.has_acquire_all()) set(command.mutable_acquire_all());
  if (command.has_release()) set(command.mutable_release());
}

void Stream::Flush() {
  if (writing_ || closing_ || unsent_.empty()) return;
  writing_ = true;
  ++under_way_;
  for (v1::SessionCommand& command : *unsent_.front()->mutable_commands()) SetCommandId(command);
  rpc_->Write(*unsent_.front(), &written_);  // made into bytes at once
  unsent_.pop_front();
}

void Stream::Read() {
  ++under_way_;
  incoming_.Reset();
  rpc_->Read(&*incoming_, &read_);
}

void Stream::Break() {
  if (!closing_) loop_->broken_ = absl::UnavailableError("the daemon has ended a session");
}

void Stream::OnStarted(bool ok) {
  --under_way_;
  if (!ok || closing_) return Break();
  writing_ = false;
  Flush();
  Read();
}

void Stream::OnWritten(bool ok) {
  --under_way_;
  writing_ = false;
  if (!ok) return Break();
  Flush();
}

void Stream::OnRead(bool ok) {
  --under_way_;
  if (!ok) return Break();
  if (closing_) return Read();
  for (const v1::SessionEvent& event : incoming_->events()) {
    if (event.has_opened()) {
      opened_ = true;
    } else if (!event.has_health()) {
      handler_(event);
    }
  }
  Read();
  Flush();
}

}  // namespace holdfast::bench
