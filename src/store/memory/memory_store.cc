// SPDX-License-Identifier: Apache-2.0
#include "src/store/memory/memory_store.h"

#include <algorithm>
#include <cstdint>
#include <iterator>
#include <optional>
#include <span>
#include <utility>
#include <variant>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/str_cat.h"
#include "src/base/status.h"
#include "src/store/memory/memory_directory.h"
#include "src/store/memory/state_folder.h"
#include "src/store/table/lock_table.h"
#include "src/store/table/token_source.h"

namespace holdfast {
namespace memory {
namespace {

// How many expired keys one flush frees. It adds two for each request, so that expired keys cannot
// pile up under load.
constexpr size_t kSweepKeys = 256;
constexpr size_t kMaxSweptKeys = 1000;
// The number of transactions into which a sweep is split if it does not fit in one.
constexpr size_t kSweepParts = 32;
// The loop's timers stop while the machine is suspended, so they are kept short.
constexpr absl::Duration kLongestTimer = absl::Seconds(1);

// After this many refusals in one flush, further requests of the kind are refused untried, because
// each try costs a transaction or several.
constexpr size_t kMaxRefusedAcquires = 64;
constexpr size_t kMaxRefusedOthers = 256;
constexpr size_t kTriedTogether = 64;
constexpr absl::Duration kWarningPause = absl::Minutes(1);

// The results of a flush that have been written so far.
struct Outcome {
  // Whether the request is refused untried, because so many have failed in this flush.
  bool IsHopeless(const StoreRequest& request) const {
    if (std::holds_alternative<AcquireOp>(request.op)) {
      return refused_acquires >= kMaxRefusedAcquires || refused_others >= kMaxRefusedOthers;
    }
    return refused_others >= kMaxRefusedOthers && ChangesAKey(request);
  }
  static bool ChangesAKey(const StoreRequest& request) {
    return std::holds_alternative<ReleaseOp>(request.op) ||
           std::holds_alternative<PassOnOp>(request.op) ||
           std::holds_alternative<RenewOp>(request.op) ||
           std::holds_alternative<ForceOp>(request.op) ||
           std::holds_alternative<InspectOp>(request.op);  // it drops expired holds
  }

  std::vector<StoreReply> replies;
  std::vector<table::LockTable::Freed> freed;
  std::vector<KeyNews> news;
  size_t refused_acquires = 0;
  size_t refused_others = 0;
  std::string message;  // why the last one was refused
};

StoreReply Refusal(const StoreRequest& request, std::string message) {
  StoreReply reply;
  reply.id = request.id;
  reply.result = StoreFailure{.kind = StoreFailureKind::kOutOfMemory,
                              .maybe_applied = false,
                              .message = std::move(message)};
  return reply;
}

StoreEvent Event(StoreEvent::Kind kind, std::string detail) {
  StoreEvent event;
  event.kind = kind;
  event.detail = std::move(detail);
  return event;
}

class MemoryStore final : public Store, public table::TableObserver {
 public:
  MemoryStore(MemoryStoreOptions options, uv_loop_t* loop)
      : options_(std::move(options)), loop_(loop), directory_(options_.folder, options_.clock) {}
  ~MemoryStore() override { Stop(); }

  absl::Status Start(StoreListener* listener) override;
  void Submit(StoreRequest request) override { pending_.push_back(std::move(request)); }
  void Flush() override;
  void EndGrace() override {
    grace_until_ = BootTime();
    table_->SetGrace(grace_until_);
  }
  Directory* directory() override { return &directory_; }
  std::string Describe() const override { return absl::StrCat("memory:", options_.folder); }
  void Stop() override;

 private:
  using Requests = std::span<const StoreRequest>;

  absl::Status OpenFolder(FolderContents* contents);
  void BeforeChange(const KeyName& name, const table::KeyRecord* before) override;
  std::optional<StoreReply> Apply(const StoreRequest& request, BootTime now, bool followed);
  // Applies and writes all requests, or none if the write fails.
  absl::Status ApplyAtomically(Requests requests, BootTime now, size_t sweep_keys, Outcome& out);
  bool SweepInParts(BootTime now, Outcome& out);
  // Halves the requests until only those that cannot be written are refused.
  void ApplyWhatFits(Requests requests, BootTime now, Outcome& out);
  // Writes the applied changes, or undoes them if that fails.
  absl::Status Persist();
  void UndoChanges();
  void EndGraceIfDue(BootTime now);
  void Announce(BootTime now);
  void ArmTimer(BootTime now);

  const MemoryStoreOptions options_;
  uv_loop_t* const loop_;
  MemoryDirectory directory_;
  uv_timer_t* timer_ = nullptr;  // freed by the loop after it was closed
  StoreListener* listener_ = nullptr;
  std::unique_ptr<StateFolder> folder_;  // null without a state directory
  std::unique_ptr<table::TokenCounter> tokens_;
  std::unique_ptr<table::LockTable> table_;
  std::vector<StoreRequest> pending_;
  // The previous records of the keys that this batch has changed. They are in the order of the
  // changes, so keys that are acquired together get adjacent rows.
  std::vector<std::pair<KeyName, std::optional<table::KeyRecord>>> before_;
  absl::flat_hash_set<KeyName> changed_;  // those keys
  absl::flat_hash_set<KeyName> subscribed_;
  std::string daemon_;  // this daemon's id in wait queues
  BootTime grace_until_;
  BootTime next_warning_;
  bool in_grace_ = false;
  bool sweep_failed_ = false;           // try again with the next timer only
  std::optional<std::string> summary_;  // until kUp was announced
  std::string wrong_type_note_;         // from FolderContents
};

absl::Status MemoryStore::Start(StoreListener* listener) {
  listener_ = listener;
  const BootTime now = options_.clock->Now();
  FolderContents contents;
  if (options_.folder.empty()) {
    contents.summary = "without a state directory";
    if (!options_.no_grace) contents.grace_until = now + options_.max_lease;
  } else if (absl::Status status = OpenFolder(&contents); !status.ok()) {
    return status;
  }

  table::TokenCounter::Reserve reserve;
  if (folder_ != nullptr) {
    reserve = [this](int64_t below) { return folder_->ReserveTokens(below); };
  }
  tokens_ =
      std::make_unique<table::TokenCounter>(options_.wall_clock, contents.last_token, reserve);
  table_ = std::make_unique<table::LockTable>(tokens_.get(), folder_ != nullptr ? this : nullptr);
  for (NamedRecord& named : contents.records) {
    table_->Restore(named.name, std::move(named.record));
  }
  for (KeyName& name : contents.wrong_type_keys) table_->MarkWrongType(std::move(name));
  grace_until_ = contents.grace_until;
  in_grace_ = grace_until_ > now;
  table_->SetGrace(grace_until_);
  summary_ = std::move(contents.summary);
  wrong_type_note_ = std::move(contents.wrong_type_note);

  timer_ = new uv_timer_t;
  uv_timer_init(loop_, timer_);
  timer_->data = this;
  ArmTimer(now);
  return absl::OkStatus();
}

absl::Status MemoryStore::OpenFolder(FolderContents* contents) {
  FolderOptions options{.path = options_.folder,
                        .max_lease = options_.max_lease,
                        .no_grace = options_.no_grace,
                        .empty_means_lost = options_.empty_means_lost,
                        .boot_id = options_.boot_id.empty() ? ReadBootId() : options_.boot_id,
                        .max_bytes = options_.max_bytes,
                        .unix_millis = options_.wall_clock->UnixMillis()};
  auto folder = StateFolder::Open(std::move(options), options_.clock->Now(), contents);
  if (!folder.ok()) return folder.status();
  folder_ = *std::move(folder);
  return absl::OkStatus();
}

void MemoryStore::Stop() {
  if (timer_ != nullptr) {
    uv_close(reinterpret_cast<uv_handle_t*>(timer_),
             [](uv_handle_t* handle) { delete reinterpret_cast<uv_timer_t*>(handle); });
    timer_ = nullptr;
    // Returns the rest of the reserved range, so that tokens do not run ahead of the clock.
    if (folder_ != nullptr && tokens_->last() > 0) {
      folder_->ReserveTokens(tokens_->last() + 1).IgnoreError();
    }
    // If this fails, a start after a reboot has a grace period.
    if (folder_ != nullptr) {
      folder_->RecordStop(options_.clock->Now(), options_.wall_clock->UnixMillis()).IgnoreError();
    }
  }
  pending_.clear();
  folder_.reset();
}

void MemoryStore::Flush() {
  if (timer_ == nullptr) return;
  const BootTime now = options_.clock->Now();
  // A reply or an event may make the listener submit more: that is the next batch.
  std::vector<StoreRequest> batch = std::exchange(pending_, {});
  // All waiters belong to this daemon, which is alive.
  if (!daemon_.empty()) table_->Beat(daemon_, now);
  Outcome out;
  const size_t sweep_keys =
      sweep_failed_ ? 0 : std::min(kSweepKeys + 2 * batch.size(), kMaxSweptKeys);
  if (!ApplyAtomically(batch, now, sweep_keys, out).ok()) {
    sweep_failed_ = !SweepInParts(now, out);
    for (Requests rest = batch; !rest.empty();) {
      const size_t some = std::min(rest.size(), kTriedTogether);
      ApplyWhatFits(rest.first(some), now, out);
      rest = rest.subspan(some);
    }
  }
  EndGraceIfDue(now);
  Announce(now);
  if (!out.replies.empty()) {
    const ToldTogether together(listener_);
    for (StoreReply& reply : out.replies) listener_->OnStoreReply(std::move(reply));
  }
  for (table::LockTable::Freed& freed : out.freed) {
    if (!subscribed_.contains(freed.name)) continue;
    StoreEvent wake = Event(StoreEvent::Kind::kWake, "");
    wake.name = std::move(freed.name);
    wake.daemon = std::move(freed.daemon);
    listener_->OnStoreEvent(std::move(wake));
  }
  for (KeyNews& news : out.news) {
    StoreEvent event = Event(StoreEvent::Kind::kNews, "");
    event.news = std::make_shared<const KeyNews>(std::move(news));
    listener_->OnStoreEvent(std::move(event));
  }
  batch.clear();
  if (pending_.empty()) pending_.swap(batch);  // reuses the allocation
  ArmTimer(now);
}

// Dropping expired keys makes space for the requests, but needs some too.
bool MemoryStore::SweepInParts(BootTime now, Outcome& out) {
  for (size_t part = 0; part < kSweepParts && table_->NextExpiry() <= now; ++part) {
    if (!ApplyAtomically({}, now, kSweepKeys / kSweepParts, out).ok()) return false;
  }
  return true;
}

absl::Status MemoryStore::ApplyAtomically(Requests requests, BootTime now, size_t sweep_keys,
                                          Outcome& out) {
  const size_t earlier_replies = out.replies.size();
  out.replies.reserve(earlier_replies + requests.size());
  changed_.reserve(requests.size());
  for (size_t i = 0; i < requests.size(); ++i) {
    if (out.IsHopeless(requests[i])) {
      out.replies.push_back(Refusal(requests[i], out.message));
      continue;
    }
    const bool followed = i + 1 < requests.size() && FollowsRelease(requests[i], requests[i + 1]) &&
                          !out.IsHopeless(requests[i + 1]);
    if (auto reply = Apply(requests[i], now, followed)) out.replies.push_back(*std::move(reply));
  }
  table_->DropExpired(now, sweep_keys);

  absl::Status status = Persist();
  std::vector<table::LockTable::Freed> freed = table_->TakeFreed();
  std::vector<KeyNews> news = table_->news().Take();
  if (!status.ok()) {
    out.replies.erase(out.replies.begin() + static_cast<ptrdiff_t>(earlier_replies),
                      out.replies.end());
    return status;
  }
  if (out.freed.empty()) out.freed.swap(freed);
  std::move(freed.begin(), freed.end(), std::back_inserter(out.freed));
  std::move(news.begin(), news.end(), std::back_inserter(out.news));
  return status;
}

void MemoryStore::ApplyWhatFits(Requests requests, BootTime now, Outcome& out) {
  const absl::Status status = ApplyAtomically(requests, now, /*sweep_keys=*/0, out);
  if (status.ok()) return;
  if (requests.size() > 1) {
    const size_t half = requests.size() / 2;
    ApplyWhatFits(requests.first(half), now, out);
    ApplyWhatFits(requests.subspan(half), now, out);
    return;
  }
  const bool is_acquire = std::holds_alternative<AcquireOp>(requests[0].op);
  ++(is_acquire ? out.refused_acquires : out.refused_others);
  out.message = std::string(status.message());
  if (options_.on_cannot_write && now >= next_warning_) {
    next_warning_ = now + kWarningPause;
    options_.on_cannot_write(out.message);
  }
  out.replies.push_back(Refusal(requests[0], out.message));
}

std::optional<StoreReply> MemoryStore::Apply(const StoreRequest& request, BootTime now,
                                             bool followed) {
  if (const auto* op = std::get_if<UnsubscribeOp>(&request.op)) {
    subscribed_.erase(op->name);
    return std::nullopt;
  }
  if (const auto* op = std::get_if<UnwatchOp>(&request.op)) {
    if (!op->only.has_value()) table_->news().Close();
    return std::nullopt;
  }
  if (const auto* op = std::get_if<TellOp>(&request.op)) {
    table_->news().Tell(op->news);
    return std::nullopt;
  }
  // It never loses data while it runs.
  if (std::holds_alternative<ReclaimedOp>(request.op)) return std::nullopt;
  if (const auto* op = std::get_if<SubscribeOp>(&request.op)) subscribed_.insert(op->name);
  if (const auto* op = std::get_if<AcquireOp>(&request.op)) {
    if (daemon_.empty() && op->attempt() != nullptr) daemon_ = op->attempt()->place.daemon;
  }
  return table_->Apply(request, now, followed);
}

void MemoryStore::BeforeChange(const KeyName& name, const table::KeyRecord* before) {
  if (!changed_.insert(name).second) return;
  before_.emplace_back(name, std::nullopt);
  if (before != nullptr) before_.back().second = *before;
}

absl::Status MemoryStore::Persist() {
  if (before_.empty()) return absl::OkStatus();
  std::vector<HoldDatabase::Change> changes;
  changes.reserve(before_.size());
  for (const auto& [name, before] : before_) {
    const table::KeyRecord* const after = table_->Find(name);
    if (after == nullptr && !before.has_value()) continue;  // acquired and released in this batch
    changes.push_back({.name = &name, .record = after});
  }
  absl::Status status = changes.empty() ? absl::OkStatus() : folder_->Write(changes);
  if (!status.ok()) UndoChanges();
  before_.clear();
  changed_.clear();
  return status;
}

void MemoryStore::UndoChanges() {
  for (auto& [name, before] : before_) table_->Restore(name, std::move(before));
}

void MemoryStore::EndGraceIfDue(BootTime now) {
  if (!in_grace_ || now < grace_until_ || summary_.has_value()) return;
  in_grace_ = false;
  // If this write fails, the next start merely has a needless grace period.
  if (folder_ != nullptr) folder_->EndGrace().IgnoreError();
  listener_->OnStoreEvent(Event(StoreEvent::Kind::kGrace, "the grace period has ended"));
}

void MemoryStore::Announce(BootTime now) {
  if (!summary_.has_value()) return;
  listener_->OnStoreEvent(Event(StoreEvent::Kind::kUp, absl::StrCat(*summary_, wrong_type_note_)));
  if (in_grace_) {
    StoreEvent grace = Event(StoreEvent::Kind::kGrace, *summary_);
    grace.remaining = std::max(grace_until_ - now, absl::ZeroDuration());
    listener_->OnStoreEvent(std::move(grace));
  }
  summary_.reset();
}

void MemoryStore::ArmTimer(BootTime now) {
  absl::Duration delay = table_->NextExpiry() - now;
  if (sweep_failed_) delay = kLongestTimer;
  if (in_grace_) delay = std::min(delay, grace_until_ - now);
  if (!pending_.empty() || summary_.has_value()) delay = absl::ZeroDuration();
  // libuv would run a timer with no delay again before it polls for I/O.
  constexpr absl::Duration kShortest = absl::Milliseconds(1);
  if (delay == absl::InfiniteDuration()) {
    uv_timer_stop(timer_);
    return;
  }
  delay = std::clamp(delay, kShortest, kLongestTimer);
  const auto on_timer = [](uv_timer_t* timer) {
    auto* const store = static_cast<MemoryStore*>(timer->data);
    store->sweep_failed_ = false;
    store->Flush();
  };
  uv_timer_start(
      timer_, on_timer,
      static_cast<uint64_t>(absl::ToInt64Milliseconds(absl::Ceil(delay, absl::Milliseconds(1)))),
      0);
}

}  // namespace
}  // namespace memory

std::unique_ptr<Store> MakeMemoryStore(MemoryStoreOptions options, uv_loop_t* loop) {
  return std::make_unique<memory::MemoryStore>(std::move(options), loop);
}

}  // namespace holdfast
