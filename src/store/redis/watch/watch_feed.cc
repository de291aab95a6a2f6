// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/watch/watch_feed.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "src/base/limits.h"
#include "src/store/redis/protocol/news_codec.h"

namespace holdfast::redis {
namespace {

// How many keys are checked for expiry at once, and the bounds of the pause before the next ones.
constexpr size_t kExpiryChecksAtOnce = 64;
constexpr absl::Duration kMinExpiryPause = absl::Milliseconds(50);
constexpr absl::Duration kMaxExpiryPause = absl::Seconds(1);
// After data loss, further watches may miss the expiry of older holds.
constexpr size_t kMaxWatchesToRescan = 16;

}  // namespace

WatchFeed::WatchFeed(Connection* connection, const KeyLayout& layout, Batcher* batcher,
                     Inspector* inspector, Responder* responder, uv_loop_t* loop,
                     const Clock& clock, Tap tap)
    : connection_(*connection),
      layout_(layout),
      batcher_(*batcher),
      inspector_(*inspector),
      responder_(*responder),
      clock_(clock),
      tap_(std::move(tap)),
      refresh_timer_(loop, [this] { OnRefreshTimer(); }),
      expiry_timer_(loop, [this] { OnExpiryTimer(); }) {}

void WatchFeed::Begin(StoreRequest request) {
  if (!watching()) refresh_timer_.Start(limits::kWatchRefresh);
  const auto& op = std::get<WatchOp>(request.op);
  if (std::ranges::count(watches_, op) == 0) watches_.push_back(op);
  const uint64_t id = request.id;
  starting_[id] = std::move(request);
}

bool WatchFeed::OnSubscribed(uint64_t request_id) {
  auto started = starting_.extract(request_id);
  if (started.empty()) return false;
  auto command = std::make_unique<Command>(Script::kWatch);
  command->requests.push_back(std::move(started.mapped()));
  batcher_.SendNow(std::move(command));
  return true;
}

void WatchFeed::OnAnnounced(const Command& command, bool uninterrupted) {
  if (watching() && std::exchange(announced_, true) && !uninterrupted) {
    responder_.Emit({StoreEvent::Kind::kNewsMissed, {}, {}, "the store's watch flag had expired"});
  }
  for (const StoreRequest& request : command.requests) {
    responder_.Answer(request.id, Subscribed{});
    const auto& op = std::get<WatchOp>(request.op);
    if (std::ranges::count(watches_, op) > 0) Scan(op);
  }
}

void WatchFeed::Announce() {
  if (announced_) batcher_.SendNow(std::make_unique<Command>(Script::kWatch));
}

void WatchFeed::OnRefreshTimer() {
  refresh_timer_.Start(limits::kWatchRefresh);
  Announce();
}

bool WatchFeed::Covers(const KeyName& name) const {
  return std::ranges::any_of(watches_, [&](const WatchOp& watch) { return watch.Covers(name); });
}

void WatchFeed::End(const UnwatchOp& op) {
  std::erase_if(watches_, [&](const WatchOp& watch) { return op.Ends(watch); });
  if (watching()) return ledger_.Retain([this](const KeyName& name) { return Covers(name); });
  announced_ = false;
  refresh_timer_.Stop();
  expiry_timer_.Stop();
  ledger_.Clear();
  scans_.clear();
}

void WatchFeed::OnDisconnected() {
  End();
  starting_.clear();
}

void WatchFeed::OnMessage(absl::string_view message) {
  if (!watching()) return;
  for (std::optional<HeardNews>& heard : DecodeNews(message, layout_)) {
    if (!heard.has_value()) {
      OnGap();
      continue;
    }
    if (!Covers(heard->news.name)) continue;
    tap_(*heard);
    for (KeyNews& lost : ledger_.Hear(*heard, clock_.Now())) EmitNews(std::move(lost));
    EmitNews(std::move(heard->news));
  }
  ArmExpiryTimer();
}

void WatchFeed::OnGap() {
  if (!watching()) return;
  responder_.Emit({StoreEvent::Kind::kNewsMissed, {}, {}, "watch events may have been missed"});
}

void WatchFeed::OnHeardElsewhere(const HeardNews& heard) {
  if (!watching()) return;
  for (KeyNews& lost : ledger_.HearFromElsewhere(heard, clock_.Now())) EmitNews(std::move(lost));
}

void WatchFeed::OnDataLost() {
  if (!watching()) return;
  ledger_.Clear();
  scans_.clear();
  rescan_after_grace_ = true;
  OnGap();
}

void WatchFeed::OnGraceOver() {
  if (!std::exchange(rescan_after_grace_, false)) return;
  for (size_t i = 0; i < std::min(watches_.size(), kMaxWatchesToRescan); ++i) Scan(watches_[i]);
}

void WatchFeed::Scan(const WatchOp& op) {
  scans_.push_back(ListOp{op.ns, op.prefix, ""});
  if (scans_.size() == 1) ContinueScan();
}

void WatchFeed::ContinueScan() {
  if (ledger_.full()) scans_.clear();
  if (scans_.empty()) return;
  inspector_.List({kFeedRequestId, scans_.front()});
  connection_.Flush();
}

void WatchFeed::OnRead(const Result& result) {
  if (!watching()) return;
  const BootTime now = clock_.Now();
  if (const auto* report = std::get_if<KeyReport>(&result)) {
    if (Covers(report->name)) ledger_.See(*report, now);
  } else if (const auto* page = std::get_if<ListPage>(&result)) {
    for (const KeyReport& key : page->keys) {
      if (Covers(key.name)) ledger_.See(key, now);
    }
    if (!scans_.empty()) {
      scans_.front().cursor = page->next_cursor;
      if (page->next_cursor.empty()) scans_.pop_front();
    }
    ContinueScan();
  } else {
    scans_.clear();  // the expiry of older holds may be missed
  }
  ArmExpiryTimer();
}

void WatchFeed::ArmExpiryTimer() {
  const absl::Duration left = ledger_.NextDue() - clock_.Now();
  if (left == absl::InfiniteDuration()) return expiry_timer_.Stop();
  expiry_timer_.Start(std::clamp(left, kMinExpiryPause, kMaxExpiryPause));
}

void WatchFeed::OnExpiryTimer() {
  HoldLedger::Due due = ledger_.TakeDue(clock_.Now(), kExpiryChecksAtOnce);
  for (KeyName& name : due.look_at) {
    inspector_.Inspect({kFeedRequestId, InspectOp{std::move(name)}});
  }
  for (KeyNews& lost : due.lost) EmitNews(std::move(lost));
  connection_.Flush();
  ArmExpiryTimer();
}

void WatchFeed::EmitNews(KeyNews news) {
  StoreEvent event{StoreEvent::Kind::kNews, {}, {}, ""};
  event.news = std::make_shared<const KeyNews>(std::move(news));
  responder_.Emit(std::move(event));
}

}  // namespace holdfast::redis
