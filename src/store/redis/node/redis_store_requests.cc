// SPDX-License-Identifier: Apache-2.0
//
// The part of the Redis store that sends.
#include <algorithm>
#include <array>
#include <utility>

#include "absl/strings/str_cat.h"
#include "src/store/redis/node/redis_store_impl.h"
#include "src/store/redis/protocol/news_codec.h"
#include "src/store/redis/protocol/request_name.h"

namespace holdfast::redis {
namespace {

// Keys that one step of a listing looks at, and that one script call reports on.
constexpr absl::string_view kScanCount = "200";
constexpr size_t kNamesPerLook = 128;
// Of one key with many holders one script call tells of some.
constexpr size_t kHoldersPerLook = 32;
// What one script call does, which is to keep the server from others for about a millisecond at
// most, in the work of an acquire or release of a key that one has.
constexpr size_t kWorkPerCall = 64;
constexpr size_t kFewRequests = 8;  // for which a call has room from the start
// What the server has to do at a time: so long does a request wait there at most that comes last,
// about 10 ms. It is enough for a server a millisecond away to be busy all the time.
constexpr size_t kWorkInFlight = 4 * kWorkPerCall;
// So much is written without waiting for the rest of a turn's. What the server reads in one piece
// it answers in one, and the daemon and it would work by turns.
constexpr size_t kWorkPerWrite = kWorkPerCall;
constexpr size_t kWorkOfLook = 16;
constexpr size_t kWorkOfForce = 64;
// Whoever stands in a line comes back to it every kWakeRetry. So long after the last one did, the
// daemon gives no sign of life for it any more.
constexpr absl::Duration kStandsFor = absl::Seconds(15);

// As their instructions are to each other (tests/bench/instructions.txt).
constexpr size_t WorkOfRenewals(size_t count) { return std::max<size_t>(count * 2 / 3, 1); }
static_assert(WorkOfRenewals(limits::kRenewalsAtOnce) <= kWorkInFlight,
              "what has waited in the watchdog's line need not in the backlog, too");

StoreFailure Refused(std::string why) { return {StoreFailureKind::kOther, false, std::move(why)}; }

}  // namespace

void RedisStore::Flush() {
  std::swap(queue_, flushing_);
  for (StoreRequest& request : flushing_) {
    if (const auto* reclaimed = std::get_if<ReclaimedOp>(&request.op)) {
      NoteReclaimed(*reclaimed);
      continue;
    }
    if (!up_) {
      if (HasAnswer(request)) AnswerUnreachable(request.id, false);
      if (std::holds_alternative<TellOp>(request.op)) untold_ = true;
      continue;
    }
    std::string refusal = layout_.Refusal(NameOf(request));
    if (!refusal.empty() && !NameOf(request).ns.empty()) {
      if (HasAnswer(request)) Answer(request.id, Refused(std::move(refusal)));
    } else if (CanWait(request)) {
      backlog_.Add(std::move(request));
    } else {
      Dispatch(std::move(request));
    }
  }
  flushing_.clear();
  SendBacklog();
  SendBatch();
  if (!up_) return;
  acknowledgements_.Ask();
  unwritten_work_ = 0;
  connection_.Flush();
  subscriber_.Flush();
}

// Whether the server has enough to do. What goes together with the one before it does so.
bool RedisStore::CanWait(const StoreRequest& request) const {
  if (backlog_.empty()) {
    if (HasRoom()) return false;
    if (batch_ != nullptr && FollowsRelease(batch_->requests.back(), request)) return false;
  }
  return IsApplied(request) || std::holds_alternative<RenewOp>(request.op) ||
         std::holds_alternative<ForceOp>(request.op) ||
         std::holds_alternative<InspectOp>(request.op);
}

bool RedisStore::HasRoom() const {
  return pipeline_.work_in_flight() + (batch_ != nullptr ? batch_->work : 0) < kWorkInFlight;
}

void RedisStore::SendBacklog() {
  while (!backlog_.empty() && (!up_ || HasRoom())) {
    for (StoreRequest& request : backlog_.Next()) {
      if (up_) {
        Dispatch(std::move(request));
      } else {
        AnswerUnreachable(request.id, false);
      }
    }
  }
}

void RedisStore::Dispatch(StoreRequest&& request) {
  const uint64_t id = request.id;
  if (IsRefusedForNow(request)) return;
  if (const auto* acquire = std::get_if<AcquireOp>(&request.op)) {
    if (!IsKnown(acquire->mode)) return Answer(id, Refused("there is no such mode"));
    if (acquire->lease > options_.max_lease) {
      return Answer(id, Refused("the lease is longer than the longest that this store allows"));
    }
    if (life_.empty()) life_ = acquire->place.daemon;
    if (acquire->enters) StandInLine(layout_.SlotOf(acquire->hold.name));
    AddToBatch(Script::kApply, std::move(request));
  } else if (IsApplied(request)) {
    AddToBatch(Script::kApply, std::move(request));
  } else if (std::holds_alternative<RenewOp>(request.op)) {
    AddToBatch(Script::kRenew, std::move(request));
  } else if (std::holds_alternative<ForceOp>(request.op)) {
    SendBatch();
    auto command = std::make_unique<Command>(Script::kForce);
    command->work = kWorkOfForce;
    command->requests.push_back(std::move(request));
    Send(std::move(command));
  } else if (const auto* inspect = std::get_if<InspectOp>(&request.op)) {
    SendBatch();
    auto command = std::make_unique<Command>(Script::kInspect);
    command->work = kWorkOfLook;
    command->names.push_back(inspect->name);
    command->requests.push_back(std::move(request));
    Send(std::move(command));
  } else if (std::holds_alternative<ListOp>(request.op)) {
    SendList(std::move(request));
  } else if (const auto* subscribe = std::get_if<SubscribeOp>(&request.op)) {
    subscriber_.Subscribe(id, subscribe->name);
  } else if (const auto* unsubscribe = std::get_if<UnsubscribeOp>(&request.op)) {
    subscriber_.Unsubscribe(unsubscribe->name);
  } else if (std::holds_alternative<WatchOp>(request.op)) {
    BeginWatch(std::move(request));
  } else if (std::holds_alternative<UnwatchOp>(request.op)) {
    EndWatch();
  } else if (const auto* tell = std::get_if<TellOp>(&request.op)) {
    SendBatch();
    Publish(EncodeNews(tell->news, layout_));
  }
}

// Requests of one turn share calls, in their order.
void RedisStore::AddToBatch(Script script, StoreRequest&& request) {
  const bool renewal = script == Script::kRenew;
  const size_t work = renewal ? 0 : crowds_.WorkOf(request, NameOf(request));
  const int slot = layout_.SlotOf(NameOf(request));
  if (batch_ != nullptr) {
    const bool full = renewal ? batch_->requests.size() >= limits::kRenewalsPerCall
                              : batch_->work + work > kWorkPerCall;
    // A waiter's attempt goes with the release in front of it, so that nobody comes between them.
    const bool follows = full && !renewal && FollowsRelease(batch_->requests.back(), request);
    const bool other_kind = (batch_->script == Script::kRenew) != renewal;
    if (other_kind || batch_->slot != slot || (full && !follows)) SendBatch();
    if (unwritten_work_ >= kWorkPerWrite) {
      unwritten_work_ = 0;
      connection_.WriteAhead();
    }
  }
  if (batch_ == nullptr) {
    batch_ = std::make_unique<Command>(script);
    batch_->slot = slot;
    batch_->requests.reserve(std::clamp(flushing_.size(), kFewRequests, kWorkPerCall));
  }
  batch_->requests.push_back(std::move(request));
  batch_->work = renewal ? WorkOfRenewals(batch_->requests.size()) : batch_->work + work;
}

void RedisStore::SendBatch() {
  if (batch_ == nullptr) return;
  unwritten_work_ += batch_->work;
  Send(std::move(batch_));
}

void RedisStore::StandInLine(int slot) {
  stands_until_[slot] = clock_.Now() + kStandsFor;
  if (!beat_timer_.active()) beat_timer_.Start(limits::kDaemonBeat);
}

void RedisStore::OnBeatTimer() {
  absl::erase_if(stands_until_, [&](const auto& line) { return line.second <= clock_.Now(); });
  if (stands_until_.empty()) return;
  beat_timer_.Start(limits::kDaemonBeat);
  if (!up_) return;
  SendBatch();
  for (const auto& [slot, until] : stands_until_) {
    auto command = std::make_unique<Command>(Script::kBeat);
    command->slot = slot;
    Send(std::move(command));
  }
  connection_.Flush();
}

void RedisStore::SendList(StoreRequest request) {
  const ListOp& op = std::get<ListOp>(request.op);
  if (!layout_.Refusal({op.ns, "x"}).empty()) return Answer(request.id, ListPage{});
  const std::string cursor = op.cursor.empty() ? "0" : op.cursor;
  const std::string pattern = layout_.ScanPattern(op.ns, op.prefix);
  const uint64_t id = request.id;
  const auto answer = [this, request = std::move(request)](const redisReply* reply) {
    if (reply == nullptr) return AnswerUnreachable(request.id, false);
    OnScanAnswer(request, *reply);
  };
  if (!connection_.Call({"SCAN", cursor, "MATCH", pattern, "COUNT", kScanCount}, answer)) {
    AnswerUnreachable(id, false);
  }
}

Expected RedisStore::Expect() {
  const std::optional<int64_t> now = clock_watch_.Expect(clock_.Now());
  // A jump of the server's clock does not end a grace period.
  if (!now.has_value() || grace_until_ > clock_.Now()) return {};
  const int64_t by_time = (*now - limits::kTokenEpochUnixMillis) * limits::kTokensPerMilli;
  const int64_t token = std::max({by_time, next_token_ + 1, opening_.token() + 1});
  if (token > limits::kMaxToken) return {};  // the script knows what to do then
  next_token_ = token;
  return {*now, token};
}

void RedisStore::EncodeRenewals(const Command& command, const std::string& marker,
                                const KeyLayout& layout, RespWriter* out) {
  const int64_t from = scripts_.knows_greater() ? clock_watch_.Expect(clock_.Now()).value_or(0) : 0;
  std::vector<Renewal> renewals;
  renewals.reserve(command.requests.size());
  for (const StoreRequest& request : command.requests) {
    const auto& op = std::get<RenewOp>(request.op);
    const bool usable = from != 0 && op.lease >= kLeastKnownLease && !op.agreed.has_value();
    const KnownRecord known = usable ? KnownOf(op) : KnownRecord();
    renewals.push_back({&op, known.Allows(DeadlineOf(op, from)) ? known : KnownRecord()});
  }
  EncodeRenew(renewals, from, marker, layout, &renewal_packers_, out);
}

void RedisStore::EncodeFor(const Command& command, const std::string& marker,
                           const KeyLayout& layout, absl::string_view head,
                           absl::string_view script, RespWriter* out) {
  if (command.script != Script::kInspect) acknowledgements_.NoteWrite();
  const auto begin = [&](size_t args) {
    out->Begin(2 + args);
    out->Arg(head);
    out->Arg(script);
  };
  switch (command.script) {
    case Script::kApply:
    case Script::kGive: {
      const Expected expected = Expect();
      command.token = expected.token;
      command.granted = expected.now;
      begin(ApplyArgs(command.requests.size()));
      return EncodeApply(command.requests, expected, marker, life_, layout, &packer_, out);
    }
    case Script::kBeat:
      begin(kBeatArgs);
      return EncodeBeat(marker, life_, layout, out);
    case Script::kRegistry:
      begin(kRegistryArgs);
      return EncodeRegistry(marker, registration_.life(), registration_.HasReclaimed(marker),
                            leaves_, layout, out);
    case Script::kForce:
      begin(kForceArgs);
      return EncodeForce(std::get<ForceOp>(command.requests[0].op), command.after, marker, layout,
                         out);
    case Script::kWatch:
      begin(kWatchArgs);
      return EncodeWatch(marker, layout, out);
    case Script::kRenew:
      begin(RenewArgs(command.requests.size()));
      return EncodeRenewals(command, marker, layout, out);
    case Script::kInspect: {
      const absl::Span<const KeyName> names = absl::MakeConstSpan(command.names);
      const size_t n = layout.InOneSlot(names.first(std::min(names.size(), kNamesPerLook)));
      const bool list = std::holds_alternative<ListOp>(command.requests[0].op);
      begin(LookArgs(n, !list));
      return EncodeLook(names.first(n), list ? limits::kMaxHoldersInAnswer : kHoldersPerLook,
                        list ? nullptr : &command.after, layout, out);
    }
  }
}

}  // namespace holdfast::redis
