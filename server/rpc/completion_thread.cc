// SPDX-License-Identifier: Apache-2.0
#include "server/rpc/completion_thread.h"

#include <utility>

#include "src/base/clock.h"
#include "src/base/grpc_queue.h"

namespace holdfast::server {
namespace {

// The first of them waits for the last.
constexpr size_t kMostTogether = 128;
// Whoever got an answer asks for more after this, if it was the only one. Where many got one gRPC
// may take as long to read what they all ask for next, before it completes the first of it.
constexpr absl::Duration kShortest = absl::Microseconds(20);
constexpr size_t kFewTogether = 8;

class NoWork final : public OtherWork {
  void Begin() override {}
  void End() override {}
  bool HasWork() override { return false; }
  void Work(bool /*alone*/, size_t /*together*/) override {}
};

}  // namespace

CompletionThread::CompletionThread(std::unique_ptr<grpc::ServerCompletionQueue> queue)
    : queue_(std::move(queue)) {}

CompletionThread::~CompletionThread() { Stop(); }

void CompletionThread::Stop() {
  if (std::exchange(stopped_, true)) return;
  queue_->Shutdown();
  NoWork none;
  if (!thread_.joinable()) Start(&none);  // a queue is to be emptied before it is gone
  thread_.join();
}

void CompletionThread::Start(OtherWork* work) {
  work_ = work;
  thread_ = std::thread([this] { Run(); });
}

// Work that comes alone is done at once. Where more has come by then it is done together, which
// costs less: when the thread did not have to wait for it.
void CompletionThread::Run() {
  using Queue = grpc::CompletionQueue;
  const gpr_timespec at_once = gpr_inf_past(GPR_CLOCK_MONOTONIC);
  const gpr_timespec whenever = gpr_inf_future(GPR_CLOCK_MONOTONIC);
  const MachineClock clock;
  work_->Begin();
  void* tag = nullptr;
  bool ok = false;
  bool alone = false;
  size_t since_work = 0;
  size_t last_together = 0;
  for (;;) {
    const bool may_wait = !work_->HasWork();
    const BootTime asked = may_wait ? clock.Now() : BootTime();
    const Queue::NextStatus next = queue_->AsyncNext(&tag, &ok, may_wait ? whenever : at_once);
    if (next == Queue::SHUTDOWN) return work_->End();
    const bool may_be_alone = may_wait && since_work == 0 && last_together <= kFewTogether;
    if (may_be_alone && clock.Now() - asked > kShortest) alone = true;
    if (next == Queue::GOT_EVENT) static_cast<Tag*>(tag)->OnComplete(ok);
    if (!work_->HasWork()) continue;
    if (next == Queue::GOT_EVENT && !alone && ++since_work < kMostTogether) continue;
    work_->Work(alone, since_work);
    alone = false;
    last_together = std::exchange(since_work, 0);
  }
}

}  // namespace holdfast::server
