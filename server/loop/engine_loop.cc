// SPDX-License-Identifier: Apache-2.0
#include "server/loop/engine_loop.h"

#include <algorithm>
#include <utility>

#include "server/loop/engine_loop_impl.h"
#include "src/engine/telemetry/telemetry.h"

namespace holdfast::server {
namespace {

// Many answers take long, and what others send meanwhile would wait for them.
constexpr size_t kFewAnswers = 8;
// Each to a call of its own: whoever reads from the connections need not be woken to give it.
constexpr size_t kMostAnswers = 128;
// A store that takes longer to respond is not on this machine.
constexpr absl::Duration kNearbyStore = absl::Microseconds(300);

}  // namespace

absl::Status EngineLoop::Impl::Start() {
  std::promise<absl::Status> started;
  std::future<absl::Status> result = started.get_future();
  thread_ = std::thread([this, &started] { Run(&started); });
  absl::Status status = result.get();
  if (!status.ok()) thread_.join();
  return status;
}

void EngineLoop::Impl::Stop() {
  if (!thread_.joinable()) return;
  loop_.Stop();
  thread_.join();
}

bool EngineLoop::Impl::Post(Batch batch, bool always) {
  const CommandQueue::Pushed pushed = queue_.Push(std::move(batch), always);
  if (pushed == CommandQueue::Pushed::kFirst) WakeForMore();
  return pushed != CommandQueue::Pushed::kFull;
}

void EngineLoop::Impl::InTurn(std::function<void()> fn) {
  if (std::this_thread::get_id() == helper_) brings_answers_ = true;
  {
    const std::lock_guard<std::mutex> lock(handed_over_mutex_);
    handed_over_.push_back(std::move(fn));
    if (handed_over_.size() > 1) return;
  }
  WakeForMore();
}

std::vector<std::function<void()>> EngineLoop::Impl::HandedOver() {
  const std::lock_guard<std::mutex> lock(handed_over_mutex_);
  return std::exchange(handed_over_, {});
}

void EngineLoop::Impl::WakeForMore() {
  if (std::this_thread::get_id() == helper_) {
    posted_here_ = true;
  } else {
    Wake();
  }
}

void EngineLoop::Impl::HelpHere(bool helps) {
  helper_ = helps ? std::this_thread::get_id() : std::thread::id();
  if (!helps) Wake();  // for what it has left
}

void EngineLoop::Impl::WorkHere(bool alone, size_t together) {
  posted_here_ = false;
  worth_waiting_ = alone ? kFewAnswers : std::min(together, kMostAnswers);
  if (worth_waiting_ < 2 || brings_answers_) return loop_.TurnHere();
  if (!wait_policy_.ShouldWait(alone && store_is_distant_, unanswered_ > 0)) {
    return loop_.TurnHere();
  }
  will_wait_ = true;
  const bool came = loop_.TurnAndWaitHere([this] { return WillAnswerSoon(); }, /*at_once=*/alone);
  will_wait_ = false;
  if (std::exchange(has_to_tell_, false)) loop_.TurnHere();
  wait_policy_.OnWaited(came);
}

void EngineLoop::Impl::OnStoreReply(StoreReply reply) {
  if (probe_.has_value() && probe_->Observe(reply)) return;
  --unanswered_;
  const BootTime now = ToldAt();
  if (silence_.has_value()) silence_->NoteResponse(now);
  if (!asked_at_.is_infinite()) {
    store_is_distant_ = now - std::exchange(asked_at_, BootTime::Infinite()) > kNearbyStore;
  }
  engine_.OnStoreReply(std::move(reply), now);
}

bool EngineLoop::Impl::WillAnswerSoon() const {
  return unanswered_ > 0 && unanswered_ <= worth_waiting_;
}

void EngineLoop::Impl::Run(std::promise<absl::Status>* started) {
  uv_loop_t* const loop = loop_.Open();
  uv_timer_init(loop, &timer_);
  loss_log_.emplace(loop, &engine_.telemetry().history.incidents);
  const absl::Status status = StartStore(loop);
  started->set_value(status);  // `started` is gone after this
  if (status.ok()) {
    loop_.Run([this] {
      for (const auto& fn : HandedOver()) fn();
      TakeCommands();
      EndTurn();
    });
    store_->Stop();
  }
  fleet_.reset();
  handovers_.reset();
  probe_.reset();
  silence_.reset();
  loss_log_.reset();
  sinks_.clear();
  portions_.clear();
  queue_.Clear();
  uv_close(reinterpret_cast<uv_handle_t*>(&timer_), nullptr);
  // The store's handles end in callbacks of the loop, some begun by its destructor only.
  loop_.Close([this] { store_.reset(); });
  HandedOver();
}

absl::Status EngineLoop::Impl::StartStore(uv_loop_t* loop) {
  absl::StatusOr<std::unique_ptr<Store>> store = make_store_(loop);
  if (!store.ok()) return store.status();
  store_ = *std::move(store);
  probe_.emplace(loop, store_.get(), ids_.NewId(), requires_first_grant);
  silence_.emplace(loop, &clock_, store_->directory());
  if (hooks_.make_fleet != nullptr && store_->directory() != nullptr) {
    fleet_ = hooks_.make_fleet(loop, *silence_, engine_);
    handovers_ = std::make_unique<HandoverLog>(
        loop, store_->directory(), &engine_.telemetry().history.routine, fleet_->daemon_id());
  }
  store_description = store_->Describe();
  return store_->Start(this);
}

LoopSnapshot EngineLoop::Impl::TakeSnapshot() const {
  const BootTime now = clock_.Now();
  const engine::Telemetry& telemetry = engine_.telemetry();
  return {.at = now,
          .status = engine_.status(),
          .stats = telemetry.Snapshot(now),
          .store_silent = silence_.has_value() && silence_->IsSilent(now),
          .store_refusing = probe_.has_value() && probe_->refusing(),
          .store_refusal = probe_.has_value() ? probe_->refusal() : "",
          .awaits_first_grant = probe_.has_value() && probe_->awaits_first_grant(),
          .store_error = store_error_,
          .incidents = telemetry.history.LatestIncidents(LoopSnapshot::kMaxIncidents),
          .store_members = store_ != nullptr ? store_->members() : std::vector<StoreMember>(),
          .jobs = fleet_ != nullptr ? fleet_->job_statuses() : std::vector<JobStatus>()};
}

EngineLoop::EngineLoop(engine::EngineOptions options, StoreFactory make_store, IdSource* ids,
                       const Clock& clock, Hooks hooks)
    : impl_(std::make_unique<Impl>(options, std::move(make_store), ids, clock, std::move(hooks))) {}

EngineLoop::~EngineLoop() = default;

void EngineLoop::RequireFirstGrant() { impl_->requires_first_grant = true; }
absl::Status EngineLoop::Start() { return impl_->Start(); }
void EngineLoop::AwaitStore() { impl_->AwaitStore(); }
uint64_t EngineLoop::NewChannel() {
  return impl_->next_channel.fetch_add(1, std::memory_order_relaxed);
}
bool EngineLoop::Post(Batch batch) { return impl_->Post(std::move(batch), /*always=*/false); }
void EngineLoop::HelpHere(bool helps) { impl_->HelpHere(helps); }
void EngineLoop::WorkHere(bool alone, size_t together) { impl_->WorkHere(alone, together); }
bool EngineLoop::HasWorkHere() { return impl_->HasWorkHere(); }
void EngineLoop::PostUnrefusable(Batch batch) { impl_->Post(std::move(batch), /*always=*/true); }
void EngineLoop::InTurn(std::function<void()> fn) { impl_->InTurn(std::move(fn)); }
void EngineLoop::Snapshot(std::function<void(LoopSnapshot)> take) {
  InTurn([this, take = std::move(take)] { take(impl_->TakeSnapshot()); });
}
void EngineLoop::WithFleet(std::function<void(Fleet&)> use) {
  InTurn([this, use = std::move(use)] {
    if (impl_->fleet() != nullptr) use(*impl_->fleet());
  });
}
void EngineLoop::ReportFleet(bool with_activity, OnFleetReport done) {
  InTurn([this, with_activity, done = std::move(done)] {
    if (impl_->fleet() == nullptr)
      return done(absl::UnimplementedError("the store has no directory"));
    impl_->fleet()->Report(with_activity, done);
  });
}
void EngineLoop::ReportHandovers(OnHandovers done) {
  InTurn([this, done = std::move(done)] {
    if (impl_->handovers() == nullptr) return done(std::vector<Handover>());
    impl_->handovers()->Read(done);
  });
}
void EngineLoop::EndGrace() { impl_->EndGrace(); }

uint64_t EngineLoop::Nudge() {
  impl_->Wake();
  return impl_->turns.load(std::memory_order_relaxed);
}
void EngineLoop::Stop() { impl_->Stop(); }
const std::string& EngineLoop::store_description() const { return impl_->store_description; }

}  // namespace holdfast::server
