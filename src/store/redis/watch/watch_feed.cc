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

}  // namespace

WatchFeed::WatchFeed(Connection* connection, const KeyLayout& layout, Batcher* batcher,
                     Inspector* inspector, Responder* responder, uv_loop_t* loop,
                     const Clock& clock, Tap tap, Serves serves)
    : connection_(*connection),
      layout_(layout),
      batcher_(*batcher),
      inspector_(*inspector),
      responder_(*responder),
      clock_(clock),
      tap_(std::move(tap)),
      serves_(std::move(serves)),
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
  if (watching() && std::exchange(announced_, true) && !uninterrupted) OnGap();
  for (const StoreRequest& request : command.requests) {
    responder_.Respond(request.id, Subscribed{});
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
  if (std::exchange(read_failed_, false)) {
    for (const WatchOp& watch : watches_) ReadKeyOf(watch);
  }
  StartScan();
}

bool WatchFeed::Covers(const KeyName& name) const {
  return std::ranges::any_of(watches_, [&](const WatchOp& watch) { return watch.Covers(name); });
}

void WatchFeed::End(const UnwatchOp& op) {
  std::erase_if(watches_, [&](const WatchOp& watch) { return op.Ends(watch); });
  std::erase_if(to_scan_, [&](const WatchOp& watch) { return op.Ends(watch); });
  if (watching()) return ledger_.Retain([this](const KeyName& name) { return Covers(name); });
  announced_ = false;
  refresh_timer_.Stop();
  expiry_timer_.Stop();
  ledger_.Clear();
}

void WatchFeed::OnDisconnected() {
  End();
  scanning_.reset();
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
    for (KeyNews& lost : ledger_.Hear(*heard, clock_.Now())) EmitEvent(std::move(lost));
    EmitEvent(std::move(heard->news));
  }
  ArmExpiryTimer();
}

void WatchFeed::OnGap() {
  if (!watching()) return;
  ledger_.Doubt(clock_.Now());
  ArmExpiryTimer();
  for (const WatchOp& watch : watches_) Scan(watch);
  EmitGap();
}

void WatchFeed::OnEventElsewhere(const HeardNews& heard) {
  if (!watching()) return;
  for (KeyNews& lost : ledger_.HearFromElsewhere(heard, clock_.Now())) EmitEvent(std::move(lost));
}

void WatchFeed::OnDataLost() {
  if (!watching()) return;
  ledger_.Clear();
  OnGap();
}

void WatchFeed::Scan(const WatchOp& watch) {
  // Older clients watch one key by prefix, and its hold may expire before a listing finds it.
  ReadKeyOf(watch);
  if (watch.exact) return;
  if (std::ranges::count(to_scan_, watch) == 0) to_scan_.push_back(watch);
  StartScan();
}

void WatchFeed::ReadKeyOf(const WatchOp& watch) {
  const KeyName name{watch.ns, watch.prefix};
  if (name.key.empty() || !layout_.Refusal(name).empty() || !serves_(name)) return;
  inspector_.Inspect({kFeedRequestId, InspectOp{name}});
  connection_.Flush();
}

void WatchFeed::StartScan() {
  if (scanning_.has_value() || to_scan_.empty() || ledger_.full()) return;
  const WatchOp watch = std::move(to_scan_.front());
  to_scan_.pop_front();
  ListPageOf(watch, "");
}

void WatchFeed::ListPageOf(const WatchOp& watch, const std::string& cursor) {
  scanning_ = watch;
  inspector_.List({kFeedListingId, ListOp{watch.ns, watch.prefix, cursor}});
  connection_.Flush();
}

void WatchFeed::OnListed(const Result& result) {
  const std::optional<WatchOp> watch = std::exchange(scanning_, std::nullopt);
  if (!watch.has_value() || std::ranges::count(watches_, *watch) == 0) return StartScan();
  const auto* page = std::get_if<ListPage>(&result);
  if (page == nullptr) {  // the next refresh tries again
    if (std::ranges::count(to_scan_, *watch) == 0) to_scan_.push_back(*watch);
    return;
  }
  for (const KeyReport& key : page->keys) ledger_.See(key, clock_.Now());
  ArmExpiryTimer();
  if (page->next_cursor.empty() || ledger_.full()) return StartScan();
  ListPageOf(*watch, page->next_cursor);
}

void WatchFeed::OnRead(const Result& result) {
  const auto* failure = std::get_if<StoreFailure>(&result);
  if (failure != nullptr && failure->kind != StoreFailureKind::kWrongType) read_failed_ = true;
  const auto* report = std::get_if<KeyReport>(&result);
  if (report == nullptr || !Covers(report->name)) return;
  ledger_.See(*report, clock_.Now());
  ArmExpiryTimer();
}

void WatchFeed::ArmExpiryTimer() {
  const absl::Duration left = ledger_.NextDue() - clock_.Now();
  if (left == absl::InfiniteDuration()) return expiry_timer_.Stop();
  const absl::Duration pause = std::clamp(left, kMinExpiryPause, kMaxExpiryPause);
  // A steady flow of events must not keep postponing the check.
  if (expiry_timer_.active() && next_expiry_check_ <= clock_.Now() + pause) return;
  next_expiry_check_ = clock_.Now() + pause;
  expiry_timer_.Start(pause);
}

void WatchFeed::OnExpiryTimer() {
  HoldLedger::Due due = ledger_.TakeDue(clock_.Now(), kExpiryChecksAtOnce);
  for (KeyName& name : due.look_at) {
    inspector_.Inspect({kFeedRequestId, InspectOp{std::move(name)}});
  }
  for (KeyNews& lost : due.lost) EmitEvent(std::move(lost));
  if (due.gap) EmitGap();
  connection_.Flush();
  ArmExpiryTimer();
}

void WatchFeed::EmitGap() {
  responder_.Emit({StoreEvent::Kind::kNewsMissed, {}, {}, "watch events may have been missed"});
}

void WatchFeed::EmitEvent(KeyNews news) {
  StoreEvent event{StoreEvent::Kind::kNews, {}, {}, ""};
  event.news = std::make_shared<const KeyNews>(std::move(news));
  responder_.Emit(std::move(event));
}

}  // namespace holdfast::redis
