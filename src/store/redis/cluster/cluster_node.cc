// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/cluster/cluster_node.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "src/store/redis/cluster/cluster_store.h"
#include "src/store/redis/cluster/shard_registry.h"
#include "src/store/redis/net/unreachable.h"
#include "src/store/redis/protocol/answer_shape.h"
#include "src/store/redis/protocol/request_name.h"

namespace holdfast::redis {
namespace {

// How many slots OpenMore() checks at once, and the pause before the next ones.
constexpr size_t kSlotsAtOnce = 64;
constexpr absl::Duration kBetweenSlots = absl::Milliseconds(10);

constexpr char kNotRegistered[] =
    "a replica or another daemon of the key's shard does not know this daemon yet";
constexpr char kMoves[] = "the key's hash slot is being moved to another server of the cluster";

bool IsList(const Command& command) {
  return !command.requests.empty() && std::holds_alternative<ListOp>(command.requests[0].op);
}

bool IsNewIncarnation(const redisReply& reply) {
  return HasCells(reply, new_incarnation_row::kShape) &&
         reply.element[kCodeCell]->integer == answer::kNewIncarnation;
}

std::string MillisOr(const std::optional<absl::Duration>& span) {
  return span.has_value() ? absl::StrCat(absl::ToInt64Milliseconds(*span)) : "";
}

// Decodes the reply of calls/renew_migrating.lua.
Result DecodeAlone(const redisReply& reply, const StoreRequest& request) {
  if (const auto* op = std::get_if<AcquireOp>(&request.op)) return DecodeAcquire(reply, *op);
  if (reply.type != REDIS_REPLY_ARRAY || reply.elements != renewed_row::kCells) {
    return Unexpected(reply);
  }
  return DecodeRenewal(absl::MakeConstSpan(reply.element, reply.elements));
}

}  // namespace

ClusterNode::ClusterNode(const RedisStoreOptions& options, const NodePlace& at, const RedisUrl& url,
                         uv_loop_t* loop, ClusterStore* cluster)
    : NodeState(at, url.Describe()),
      cluster_(*cluster),
      clock_(*options.clock),
      node_(options, ConnectionOptions(options, url), loop, this),
      connection_(node_.connection()),
      responder_(node_.responder()),
      layout_(node_.layout()),
      scripts_(node_.scripts()),
      monitor_(options, this, &node_, loop, cluster),
      gate_(layout_, loop, clock_, this),
      open_timer_(loop, [this] { OpenMore(); }) {}

void ClusterNode::Stop() {
  monitor_.Stop();
  open_timer_.Stop();
  node_.Stop();
  gate_.Clear();
}

void ClusterNode::Open(const std::function<void()>& done) {
  LoadOpenSlot();
  monitor_.Start([this, done] {
    if (!node_.handshake().MarkInUse()) node_.server_clock().Reset();
    node_.SetUp();
    done();
  });
}

void ClusterNode::OnDown() {
  monitor_.Stop();
  open_timer_.Stop();
  to_open_.clear();
  for (std::unique_ptr<Command>& command : gate_.Clear()) node_.OnLost(std::move(command), false);
}

void ClusterNode::OnStoreEvent(StoreEvent event) {
  if (event.kind != StoreEvent::Kind::kUp && event.kind != StoreEvent::Kind::kDown) {
    if (event.kind == StoreEvent::Kind::kAudience) watched_ = event.watched;
    return cluster_.OnNodeEvent(std::move(event));
  }
  for (StoreRequest& request : std::exchange(early_, {})) node_.Submit(std::move(request));
  if (event.kind == StoreEvent::Kind::kUp) return cluster_.OnNodeUp(*this);
  cluster_.OnNodeDown(*this, event.detail);
}

void ClusterNode::Apply(const ClusterRecovery::ToNode& effect) {
  using ToNode = ClusterRecovery::ToNode;
  switch (effect.action) {
    case ToNode::kPollActivity:
      return monitor_.PollActivity();
    case ToNode::kReadRecord:
      return monitor_.RefreshRecord();
    case ToNode::kRefuseUnconfirmed:
      return node_.RefuseUnconfirmed(effect.why);
    case ToNode::kCloseSlots:
      return gate_.CloseAll();
    case ToNode::kOpenSlots:
    case ToNode::kReopenSlots:
      for (const int slot : effect.slots) {
        if (effect.action == ToNode::kReopenSlots) gate_.Close(slot);
        OpenSoon(slot);
      }
  }
}

// The key's hold may be tracked by the feed of a node that had its slot before.
void ClusterNode::OnWatchEvent(const HeardNews& heard) {
  for (const auto& [key, other] : cluster_.topology().nodes) {
    if (other.get() != this) Of(*other).feed().OnEventElsewhere(heard);
  }
}

bool ClusterNode::Serves(const KeyName& name) {
  return cluster_.topology().route(layout_.SlotOf(name)).now == this;
}

// ---- Calls

void ClusterNode::Submit(StoreRequest&& request) {
  if (was_tried) return node_.Submit(std::move(request));
  early_.push_back(std::move(request));
}

bool ClusterNode::IsSilentSince(BootTime time) {
  // A node that is known to be down fails its requests at once.
  return (up || !was_tried) && connection_.WaitingSince().value_or(BootTime::Infinite()) <= time;
}

void ClusterNode::OnStoreReply(StoreReply reply) { cluster_.OnNodeReply(std::move(reply)); }

void ClusterNode::NoteGrace(absl::Duration remaining, const std::string& why) {
  cluster_.Apply(cluster_.recovery().OnGrace(*this, remaining, why, clock_.Now()));
}

std::optional<Result> ClusterNode::Refusal(const StoreRequest& request) {
  if (shard == nullptr) return std::nullopt;
  std::optional<Result> refusal = ShardRegistry::Of(*shard).Refusal(request);
  if (refusal.has_value() && std::holds_alternative<InGrace>(*refusal)) {
    cluster_.Apply(cluster_.recovery().OnShardRefuses(*this, std::get<InGrace>(*refusal).remaining,
                                                      kNotRegistered, clock_.Now()));
  }
  return refusal;
}

void ClusterNode::NoteChange(const StoreRequest& request, BootTime sent, const Result& result) {
  if (shard != nullptr) shard->recovery.NoteChange(request, sent, result);
  if (const auto* granted = std::get_if<Granted>(&result); granted && history.hides_an_id()) {
    monitor_.NoteGrant(layout_.SlotOf(NameOf(request)), granted->token);
  }
}

void ClusterNode::Send(std::unique_ptr<Command> command) {
  // In a cluster, scripts count the subscribers to know of watches (scripts/lib/state.lua).
  if (command->script == Script::kWatch)
    return node_.feed().OnAnnounced(*command, /*uninterrupted=*/true);
  if (command->script == Script::kInspect) {
    command->slot = layout_.SlotOf(command->names[0]);
  } else if (command->slot == kNoSlot) {
    command->slot = layout_.SlotOf(NameOf(command->requests[0]));
  }
  if (gate_.IsMoving(command->slot)) SendEachAlone(TakeLockOnly(command));
  if (command != nullptr) gate_.Send(std::move(command));
}

void ClusterNode::Encode(const Command& command, absl::string_view head, absl::string_view script,
                         RespWriter* out) {
  node_.EncodeWith(gate_.MarkerOf(command.slot), gate_.LayoutOf(command.slot), command, head,
                   script, out);
}

Pipeline::Verdict ClusterNode::OnReply(std::unique_ptr<Command> command, const redisReply& reply) {
  if (IsError(&reply)) {
    const SlotTrouble trouble = ReadSlotTrouble(TextOf(&reply));
    if (trouble.kind != SlotTrouble::Kind::kNone) {
      NotCarriedOut(std::move(command), trouble);
      return {};
    }
  }
  if (IsNewIncarnation(reply)) {
    gate_.NotDone(std::move(command), SlotGate::Why::kMarker);
    return {};
  }
  if (command->script != Script::kInspect) {
    cluster_.recovery().NoteMarkerSeen(command->slot, clock_.Now());
  }
  cluster_.topology().route(command->slot).sought_since = BootTime();
  gate_.Done(command->slot);
  return node_.Read(std::move(command), reply);
}

void ClusterNode::NotCarriedOut(std::unique_ptr<Command> command, const SlotTrouble& trouble) {
  const int slot = command->slot;
  if (trouble.kind == SlotTrouble::Kind::kDown) {
    cluster_.RefreshMapSoon();
    return gate_.NotDone(std::move(command), SlotGate::Why::kDown);
  }
  if (IsList(*command)) {
    gate_.Done(slot);
    return SkipSlot(std::move(command));
  }
  if (trouble.kind == SlotTrouble::Kind::kElsewhere) {
    cluster_.OnElsewhere(slot, trouble.to);
    return gate_.NotDone(std::move(command), SlotGate::Why::kElsewhere);
  }
  if (activity.migrations.empty()) monitor_.PollActivity();
  SendEachAlone(TakeLockOnly(command));
  if (command == nullptr) return gate_.NotDone(slot, SlotGate::Why::kMoving);
  gate_.NotDone(std::move(command), SlotGate::Why::kMoving);
}

void ClusterNode::SkipSlot(std::unique_ptr<Command> command) {
  const size_t skipped = layout_.InOneSlot(command->names);
  command->names.erase(command->names.begin(),
                       command->names.begin() + static_cast<std::ptrdiff_t>(skipped));
  if (!command->names.empty()) return Send(std::move(command));
  responder_.Respond(command->requests[0].id, std::move(command->page));
}

void ClusterNode::Refuse(const Command& command, const std::string& why) {
  for (const StoreRequest& request : command.requests) {
    responder_.Respond(request.id, StoreFailure{StoreFailureKind::kRefused, false, why});
  }
}

void ClusterNode::HandOver(int slot, SlotGate::Commands commands) {
  std::vector<StoreRequest> requests;
  std::vector<KeyName> reads;  // of the watch feed
  bool has_waiters = false;
  for (std::unique_ptr<Command>& command : commands) {
    if (IsList(*command)) {
      SkipSlot(std::move(command));
      continue;
    }
    has_waiters = has_waiters || command->script == Script::kBeat;
    for (StoreRequest& request : command->requests) {
      if (request.id == kFeedRequestId) {
        reads.push_back(NameOf(request));
      } else {
        requests.push_back(std::move(request));
      }
    }
  }
  cluster_.HandOver(slot, std::move(requests));
  for (const KeyName& name : reads) cluster_.subscriptions().ReadElsewhere(*this, name);
  if (!has_waiters) return;
  node_.heartbeat().Forget(slot);
  if (ClusterNode* const next = cluster_.UpNodeOf(slot)) {
    next->TakeOverQueues(slot, node_.heartbeat().daemon());
  }
}

void ClusterNode::TakeOverQueues(int slot, const std::string& daemon) {
  node_.heartbeat().NoteDaemon(daemon);
  node_.heartbeat().NoteWaiter(slot);
  node_.heartbeat().Beat(slot);
}

void ClusterNode::GiveUp(SlotGate::Commands commands, SlotGate::Why why) {
  const std::string text =
      why == SlotGate::Why::kDown ? WhyUnfit("a script", "CLUSTERDOWN ") : kMoves;
  for (const std::unique_ptr<Command>& command : commands) Refuse(*command, text);
}

// ---- Markers

void ClusterNode::OpenSoon(int slot) {
  to_open_.push_back(slot);
  if (!open_timer_.active()) open_timer_.Start(kBetweenSlots);
}

ClusterRecovery::SlotPast ClusterNode::PastOf(int slot) {
  return cluster_.recovery().PastOf(slot, *this, clock_.Now());
}

void ClusterNode::LoadOpenSlot() {
  connection_.Call({"SCRIPT", "LOAD", scripts_.open_slot_text()}, [this](const redisReply* reply) {
    open_slot_sha_ = reply == nullptr || IsError(reply) ? "" : std::string(TextOf(reply));
  });
}

void ClusterNode::OpenMore() {
  for (size_t i = 0; i < kSlotsAtOnce && !to_open_.empty(); ++i) {
    const int slot = to_open_.front();
    to_open_.pop_front();
    connection_.Call({"EXISTS", layout_.OfSlot(slot).state_key()},
                     [this, slot](const redisReply* reply) {
                       if (reply == nullptr || reply->type != REDIS_REPLY_INTEGER) return;
                       // A slot that was in use and has no state has lost its data.
                       const bool was = PastOf(slot).seen.has_value();
                       if (was || reply->integer == 1) gate_.Open(slot);
                     });
  }
  connection_.Flush();
  if (!to_open_.empty()) open_timer_.Start(kBetweenSlots);
}

void ClusterNode::OpenSlot(int slot) {
  // Only the node itself can tell whether it got the slot with or without its data.
  if (PastOf(slot).moved_at >= activity.asked_at) {
    cluster_.Apply(cluster_.recovery().PollSources());
  } else if (!activity.was_reset) {
    return SendOpenSlot(slot);
  }
  monitor_.PollActivity([this, slot] { SendOpenSlot(slot); });
}

void ClusterNode::SendOpenSlot(int slot) {
  static_assert(call_arg::kMarker == 1 && slot_arg::kNodeIntactFor == 2 &&
                slot_arg::kIntactFor == 3 && slot_arg::kLosses == 4 && slot_arg::kLostFor == 5 &&
                slot_arg::kSeen == 6 && slot_arg::kVouched == 7 && slot_arg::kToken == 8 &&
                slot_arg::kMaxLease == 9 && slot_arg::kCautious == 10 &&
                slot_arg::kProtectedFor == 11 && slot_arg::kInfoCalls == 12 &&
                slot_arg::kVouchedAt == 13);
  const ClusterRecovery::SlotPast past = PastOf(slot);
  if (past.moved_at.has_value() && !cluster_.recovery().KnowsSources(clock_.Now())) {
    cluster_.Apply(cluster_.recovery().PollSources());
    return gate_.PostponeOpening(slot);
  }
  const BootTime vouched_at = clock_.Now() - past.vouched.value_or(absl::ZeroDuration());
  const bool known = !open_slot_sha_.empty();
  connection_.Call(
      {known ? "EVALSHA" : "EVAL", known ? open_slot_sha_ : scripts_.open_slot_text(), "1",
       layout_.OfSlot(slot).state_key(), history.incarnation(),
       absl::StrCat(absl::ToInt64Milliseconds(past.node_intact_for)),
       absl::StrCat(absl::ToInt64Milliseconds(past.cluster_intact_for)), history.losses(),
       MillisOr(past.lost), MillisOr(past.seen), MillisOr(past.vouched), absl::StrCat(past.token),
       MillisOr(past.max_lease), absl::StrCat(node_.server_clock().Cautious()),
       MillisOr(past.protected_for), absl::StrCat(history.least_info_calls()),
       absl::StrCat(cautious_clock().AtPast(vouched_at).value_or(INT64_MAX))},
      [this, slot, sent = clock_.Now()](const redisReply* reply) {
        if (reply != nullptr) OnMarker(slot, sent, *reply);
      });
  connection_.Flush();
}

void ClusterNode::OnMarker(int slot, BootTime sent, const redisReply& reply) {
  const bool done = HasCells(reply, opened_slot_row::kShape) &&
                    reply.element[kCodeCell]->integer == answer::kDone;
  if (!done) return OnNotOpened(slot, reply);
  // From here on no predicted token is older than the marker, so none is below one that was lost.
  node_.server_clock().Observe(reply.element[opened_slot_row::kNow]->integer, sent);
  ClusterRecovery::OpenedSlot opened = {
      .slot = slot,
      .marker = std::string(TextOf(reply.element[opened_slot_row::kMarker])),
      .grace = absl::Milliseconds(reply.element[opened_slot_row::kGrace]->integer),
      .why = std::string(TextOf(reply.element[opened_slot_row::kWhy])),
      .marker_gone = reply.element[opened_slot_row::kMarkerGone]->integer != 0,
      .sent = sent};
  cluster_.Apply(cluster_.recovery().OnSlotOpened(*this, opened, clock_.Now()));
  gate_.Opened(slot, std::move(opened.marker));
}

void ClusterNode::OnNotOpened(int slot, const redisReply& reply) {
  if (IsError(&reply) && KindOfError(TextOf(&reply)) == ErrorKind::kNoScript) {
    if (!std::exchange(open_slot_sha_, "").empty()) LoadOpenSlot();
    return OpenSlot(slot);
  }
  if (IsNewIncarnation(reply)) {  // data was lost since the node's record was read
    return monitor_.ReadRecord(slot, [this, slot] { OpenSlot(slot); });
  }
  const SlotTrouble trouble = ReadSlotTrouble(TextOf(&reply));
  if (trouble.kind == SlotTrouble::Kind::kElsewhere) {
    cluster_.OnElsewhere(slot, trouble.to);
    return gate_.NotOpened(slot, SlotGate::Why::kElsewhere);
  }
  if (trouble.kind == SlotTrouble::Kind::kMoving) {
    SendEachAlone(gate_.TakeWaitingLockOnly(slot));
    if (activity.migrations.empty()) monitor_.PollActivity();
    connection_.Flush();
    return gate_.NotOpened(slot, SlotGate::Why::kMoving);
  }
  if (trouble.kind == SlotTrouble::Kind::kDown) {
    cluster_.RefreshMapSoon();
    return gate_.NotOpened(slot, SlotGate::Why::kDown);
  }
  const std::string why =
      HasCells(reply, opened_slot_row::kShape)
          ? absl::StrCat("the data of a hash slot has format ",
                         TextOf(reply.element[opened_slot_row::kWhy]),
                         ", which is too new for this daemon; upgrade holdfastd")
          : WhyUnfit("EVAL", TextOf(&reply));
  for (const std::unique_ptr<Command>& command : gate_.TakeWaiting(slot)) Refuse(*command, why);
}

// ---- Renewals and takeovers while a slot migrates

void ClusterNode::SendEachAlone(std::vector<StoreRequest> requests) {
  for (StoreRequest& request : requests) SendAlone(std::move(request), /*asked=*/false);
}

void ClusterNode::SendAlone(StoreRequest request, bool asked) {
  const auto* const renewal = std::get_if<RenewOp>(&request.op);
  const HoldRef hold = renewal != nullptr ? renewal->hold : std::get<AcquireOp>(request.op).hold;
  const absl::Duration lease =
      renewal != nullptr ? absl::Ceil(renewal->lease, absl::Milliseconds(1)) : absl::ZeroDuration();
  if (asked) connection_.Call({"ASKING"}, [](const redisReply*) {});
  responder_.acknowledgements().NoteWrite();
  static_assert(renew_migrating_arg::kOwner == 1 && renew_migrating_arg::kHoldId == 2 &&
                renew_migrating_arg::kWho == 3 && renew_migrating_arg::kLease == 4);
  const uint64_t id = request.id;
  const auto answer = [this, asked, sent = clock_.Now(), request = std::move(request)](
                          const redisReply* reply) { OnSentAlone(request, asked, sent, reply); };
  if (!connection_.Call({"EVAL", scripts_.renew_migrating_text(), "1", layout_.LockKey(hold.name),
                         hold.owner, hold.hold_id, WhoOf(hold), MillisOr(lease)},
                        answer)) {
    responder_.RespondUnreachable(id, false);
  }
}

void ClusterNode::OnSentAlone(StoreRequest request, bool asked, BootTime sent,
                              const redisReply* reply) {
  if (reply == nullptr) return responder_.RespondUnreachable(request.id, true);
  const SlotTrouble trouble = ReadSlotTrouble(TextOf(reply));
  if (trouble.kind == SlotTrouble::Kind::kMoving && !asked) {
    return cluster_.SendAloneTo(trouble.to, std::move(request));
  }
  if (trouble.kind == SlotTrouble::Kind::kElsewhere) return SendBehindOthers(std::move(request));
  if (IsError(reply)) {
    return responder_.Respond(request.id, StoreFailure{StoreFailureKind::kRefused, false,
                                                       trouble.kind == SlotTrouble::Kind::kNone
                                                           ? std::string(TextOf(reply))
                                                           : kMoves});
  }
  Result result = DecodeAlone(*reply, request);
  if (std::holds_alternative<Granted>(result) || std::holds_alternative<Renewed>(result)) {
    cluster_.recovery().NoteHoldWithoutMarker(layout_.SlotOf(NameOf(request)));
  }
  // The data may have been lost on its way. Once the slot is open again, the hold can be reclaimed.
  // After a takeover that finds nothing, the engine sends that reclaim itself.
  if (std::holds_alternative<HoldGone>(result) && std::holds_alternative<RenewOp>(request.op))
    result = StoreFailure{StoreFailureKind::kRefused, false, kMoves};
  NoteChange(request, sent, result);
  node_.LimitPromise(sent, &result);
  responder_.Respond(request.id, std::move(result));
}

void ClusterNode::SendBehindOthers(StoreRequest request) {
  const bool renews = std::holds_alternative<RenewOp>(request.op);
  auto command = std::make_unique<Command>(renews ? Script::kRenew : Script::kApply);
  command->slot = layout_.SlotOf(NameOf(request));
  command->requests.push_back(std::move(request));
  gate_.Send(std::move(command));
}

}  // namespace holdfast::redis
