// SPDX-License-Identifier: Apache-2.0
#include "client/lib/link.h"

#include <utility>
#include <vector>

#include "client/lib/convert.h"
#include "client/lib/process_metadata.h"

namespace holdfast::client {

Link::Link(const std::shared_ptr<grpc::Channel>& channel, StreamId stream, Listener* listener)
    : listener_(listener),
      stream_(stream),
      channel_(channel),
      stub_(v1::LockService::NewStub(channel)) {}

// Waits for OnDone to return.
Link::~Link() { const std::lock_guard<std::mutex> lock(listener_mutex_); }

void Link::Abandon(const std::shared_ptr<Link>& link) {
  const std::lock_guard<std::mutex> lock(link->listener_mutex_);
  if (std::exchange(link->listener_, nullptr) == nullptr) return;
  // OnDone cannot free it: destroying the last channel joins the thread that runs OnDone.
  // Neither is destroyed, because a client may close during exit.
  static auto* const kKeptMutex = new std::mutex();
  static auto* const kKept = new std::vector<std::shared_ptr<Link>>();
  const std::lock_guard<std::mutex> keeping(*kKeptMutex);
  kKept->push_back(link);
}

void Link::Start() {
  {
    const std::lock_guard<std::mutex> lock(mutex_);
    outgoing_.Swap(&next_);
    has_next_ = false;
  }
  AddProcessMetadata(context_);
  stub_->async()->Session(&context_, this);
  AddHold();
  StartWrite(&outgoing_);
  StartRead(&incoming_);
  StartCall();
}

void Link::Add(v1::SessionRequest message, uint32_t max_commands) {
  const std::lock_guard<std::mutex> lock(mutex_);
  if (closing_) return;
  // The commands of a resume count only in the message that has `open`.
  room_ = message.has_open() ? message.commands_size() : static_cast<int>(max_commands);
  closing_ = message.close();
  if (!std::exchange(has_next_, true)) return next_.Swap(&message);
  for (v1::SessionCommand& command : *message.mutable_commands()) {
    next_.add_commands()->Swap(&command);
  }
  next_.set_close(closing_);
}

void Link::Flush() {
  std::unique_lock<std::mutex> lock(mutex_);
  if (writing_ || !reading_ || half_closed_) return;
  if (!has_next_) {
    if (!closing_) return;
    writing_ = half_closed_ = true;
    lock.unlock();
    StartWritesDone();
    return;
  }
  outgoing_.Clear();
  if (next_.commands_size() <= room_) {
    outgoing_.Swap(&next_);
    has_next_ = false;
  } else {
    for (int i = 0; i < room_; ++i) outgoing_.add_commands()->Swap(next_.mutable_commands(i));
    next_.mutable_commands()->DeleteSubrange(0, room_);
  }
  writing_ = true;
  lock.unlock();
  StartWrite(&outgoing_);
}

void Link::OnReadDone(bool ok) {
  if (!ok) {
    const std::lock_guard<std::mutex> lock(mutex_);
    reading_ = false;
    return LetGoIfIdle();
  }
  {
    const std::lock_guard<std::mutex> lock(listener_mutex_);
    if (listener_ != nullptr) listener_->OnMessage(stream_, incoming_);
  }
  Flush();
  StartRead(&incoming_);
}

void Link::OnWriteDone(bool /*ok*/) {
  {
    const std::lock_guard<std::mutex> lock(mutex_);
    writing_ = false;
    if (!reading_) return LetGoIfIdle();
  }
  Flush();
}

void Link::LetGoIfIdle() {
  if (reading_ || writing_ || !holding_) return;
  holding_ = false;
  RemoveHold();
}

void Link::OnDone(const grpc::Status& status) {
  const std::lock_guard<std::mutex> lock(listener_mutex_);
  if (listener_ != nullptr)
    std::exchange(listener_, nullptr)->OnLinkEnd(stream_, StatusOf(status, context_));
}

}  // namespace holdfast::client
