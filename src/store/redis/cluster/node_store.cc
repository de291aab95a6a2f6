// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/cluster/node_store.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "src/base/status.h"
#include "src/store/redis/net/unreachable.h"
#include "src/store/redis/protocol/answer_shape.h"
#include "src/store/redis/protocol/request_name.h"

namespace holdfast::redis {
namespace {

// A server that was made a replica, and a primary again, keeps its connections: it is asked.
constexpr absl::Duration kAskEvery = absl::Seconds(1);
constexpr int kTicksPerMeeting = 10;
// Slots that are looked at in one go, and the pause before the next ones.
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

}  // namespace

NodeStore::NodeStore(const RedisStoreOptions& options, const RedisUrl& url, uv_loop_t* loop,
                     Cluster* cluster)
    : cluster_(*cluster),
      clock_(*options.clock),
      max_lease_(options.max_lease),
      node_(options, ConnectionOptions(options, url), loop, this),
      connection_(node_.connection()),
      responder_(node_.responder()),
      layout_(node_.layout()),
      scripts_(node_.scripts()),
      past_(&connection_, scripts_, layout_, clock_, node_.log()),
      migrations_(
          &connection_, clock_,
          [this](const MigrationWatch::View& before) { cluster_.OnMigrations(*this, before); }),
      gate_(layout_, loop, clock_, this),
      tick_timer_(loop, [this] { OnTick(); }),
      open_timer_(loop, [this] { OpenMore(); }) {}

// Here, because what the connection's end calls is this object's.
NodeStore::~NodeStore() { Stop(); }

void NodeStore::Stop() {
  tick_timer_.Stop();
  open_timer_.Stop();
  node_.Stop();
  gate_.Clear();
}

void NodeStore::LoadOpenSlot() {
  connection_.Call({"SCRIPT", "LOAD", scripts_.open_slot_text()}, [this](const redisReply* reply) {
    open_slot_sha_ = reply == nullptr || IsError(reply) ? "" : std::string(TextOf(reply));
  });
}

void NodeStore::Open(const std::function<void()>& done) {
  LoadOpenSlot();
  const auto on_met = [this, done](const absl::Status& met) {
    if (!met.ok()) return connection_.Break(std::string(met.message()));
    ReportMaxLease();
    migrations_.Poll([this, done] {
      tick_timer_.Start(kAskEvery);
      if (!node_.handshake().MarkInUse()) node_.server_clock().Reset();
      node_.SetUp();
      done();
    });
  };
  past_.Meet(node_.handshake(), responder_.acknowledgements().replica_may_lag(),
             cluster_.AnySlotOf(*this), on_met);
}

void NodeStore::ReportMaxLease() {
  const absl::Duration before = std::exchange(greatest_max_lease_, past_.max_lease());
  if (const auto warning = MaxLeaseWarning(max_lease_, past_.max_lease(), before)) {
    node_.log()(LogLevel::kWarn, *warning);
  }
  cluster_.OnMaxLease(past_.max_lease());
}

void NodeStore::RefreshPast() {
  const int slot = cluster_.AnySlotOf(*this);
  if (!node_.up() || slot == kNoSlot) return;
  past_.MeetAgain(slot, [](const absl::Status&) {});
  connection_.Flush();
}

void NodeStore::OnTick() {
  tick_timer_.Start(kAskEvery);
  const bool asked = connection_.Call({"INFO", "replication"}, [this](const redisReply* reply) {
    if (reply == nullptr || IsError(reply)) return;
    ServerInfo server;
    ParseInfo(TextOf(reply), &server);
    if (!past_.IsSame(server)) connection_.Break("the server has become a replica");
  });
  const int slot = cluster_.AnySlotOf(*this);
  if (asked && ++ticks_ % kTicksPerMeeting == 0 && slot != kNoSlot) past_.KeepRecord(slot);
  if (asked && slot != kNoSlot) past_.ReadMaxLease(slot, [this] { ReportMaxLease(); });
  if (asked) migrations_.Poll();
  connection_.Flush();
}

void NodeStore::OnDown(bool /*was_up*/) {
  tick_timer_.Stop();
  open_timer_.Stop();
  to_open_.clear();
  migrations_.OnDisconnected();
  for (std::unique_ptr<Command>& command : gate_.Clear()) node_.OnLost(std::move(command), false);
}

// ---- Calls

std::optional<Result> NodeStore::Refusal(const StoreRequest& request) {
  if (registry_ == nullptr) return std::nullopt;
  std::optional<Result> refusal = registry_->Refusal(request);
  if (refusal.has_value() && std::holds_alternative<InGrace>(*refusal)) {
    NoteGrace(std::get<InGrace>(*refusal).remaining, kNotRegistered);
  }
  return refusal;
}

void NodeStore::NoteChange(const StoreRequest& request, BootTime sent, const Result& result) {
  if (registry_ != nullptr) registry_->NoteChange(request, sent, result);
  if (const auto* granted = std::get_if<Granted>(&result); granted && past_.hides_an_id()) {
    past_.NoteGrant(layout_.SlotOf(NameOf(request)), granted->token);
  }
}

void NodeStore::Send(std::unique_ptr<Command> command) {
  // Who watches is known by who listens (scripts/lib/state.lua).
  if (command->script == Script::kWatch)
    return node_.feed().OnAnnounced(*command, /*uninterrupted=*/true);
  if (command->script == Script::kInspect) {
    command->slot = layout_.SlotOf(command->names[0]);
  } else if (command->slot == kNoSlot) {
    command->slot = layout_.SlotOf(NameOf(command->requests[0]));
  }
  if (command->script == Script::kRenew && gate_.IsMoving(command->slot)) {
    for (StoreRequest& renewal : command->requests) RenewAlone(std::move(renewal), false);
    return;
  }
  gate_.Send(std::move(command));
}

void NodeStore::Encode(const Command& command, absl::string_view head, absl::string_view script,
                       RespWriter* out) {
  node_.EncodeWith(gate_.MarkerOf(command.slot), gate_.LayoutOf(command.slot), command, head,
                   script, out);
}

Pipeline::Verdict NodeStore::OnReply(std::unique_ptr<Command> command, const redisReply& reply) {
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
  cluster_.OnAnswerOf(command->slot, /*marked=*/command->script != Script::kInspect);
  gate_.Done(command->slot);
  return node_.Read(std::move(command), reply);
}

void NodeStore::NotCarriedOut(std::unique_ptr<Command> command, const SlotTrouble& trouble) {
  const int slot = command->slot;
  if (trouble.kind == SlotTrouble::Kind::kDown) {
    cluster_.OnDoubt();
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
  if (migrations_.view().migrations.empty()) migrations_.Poll();
  if (command->script == Script::kRenew) {
    for (StoreRequest& renewal : command->requests) RenewAlone(std::move(renewal), false);
    return gate_.NotDone(slot, SlotGate::Why::kMoving);
  }
  gate_.NotDone(std::move(command), SlotGate::Why::kMoving);
}

void NodeStore::SkipSlot(std::unique_ptr<Command> command) {
  const size_t skipped = layout_.InOneSlot(command->names);
  command->names.erase(command->names.begin(),
                       command->names.begin() + static_cast<std::ptrdiff_t>(skipped));
  if (!command->names.empty()) return Send(std::move(command));
  responder_.Answer(command->requests[0].id, std::move(command->page));
}

void NodeStore::Refuse(const Command& command, const std::string& why) {
  for (const StoreRequest& request : command.requests) {
    responder_.Answer(request.id, StoreFailure{StoreFailureKind::kRefused, false, why});
  }
}

void NodeStore::HandOver(int slot, SlotGate::Commands commands) {
  std::vector<StoreRequest> requests;
  std::vector<KeyName> looks;  // the watch's own
  bool stands_there = false;
  for (std::unique_ptr<Command>& command : commands) {
    if (IsList(*command)) {
      SkipSlot(std::move(command));
      continue;
    }
    stands_there = stands_there || command->script == Script::kBeat;
    for (StoreRequest& request : command->requests) {
      if (request.id == kFeedRequestId) {
        looks.push_back(NameOf(request));
      } else {
        requests.push_back(std::move(request));
      }
    }
  }
  cluster_.HandOver(slot, std::move(requests));
  for (const KeyName& name : looks) cluster_.LookFor(*this, name);
  if (!stands_there) return;
  node_.heartbeat().Forget(slot);
  cluster_.HandOverLines(slot, node_.heartbeat().daemon());
}

void NodeStore::TakeOverLines(int slot, const std::string& life) {
  node_.heartbeat().NoteDaemon(life);
  node_.heartbeat().NoteWaiter(slot);
  node_.heartbeat().Beat(slot);
}

void NodeStore::GiveUp(SlotGate::Commands commands, SlotGate::Why why) {
  const std::string text =
      why == SlotGate::Why::kDown ? WhyUnfit("a script", "CLUSTERDOWN ") : kMoves;
  for (const std::unique_ptr<Command>& command : commands) Refuse(*command, text);
}

// ---- Markers

void NodeStore::LookAfter(int slot) {
  to_open_.push_back(slot);
  if (!open_timer_.active()) open_timer_.Start(kBetweenSlots);
}

void NodeStore::Reopen(int slot) {
  gate_.Close(slot);
  LookAfter(slot);
}

void NodeStore::OpenMore() {
  for (size_t i = 0; i < kSlotsAtOnce && !to_open_.empty(); ++i) {
    const int slot = to_open_.front();
    to_open_.pop_front();
    connection_.Call({"EXISTS", layout_.OfSlot(slot).state_key()},
                     [this, slot](const redisReply* reply) {
                       if (reply == nullptr || reply->type != REDIS_REPLY_INTEGER) return;
                       // One that was in use, and is not now, has lost its data.
                       const bool was = cluster_.PastOf(slot, *this).seen.has_value();
                       if (was || reply->integer == 1) gate_.Open(slot);
                     });
  }
  connection_.Flush();
  if (!to_open_.empty()) open_timer_.Start(kBetweenSlots);
}

void NodeStore::OpenSlot(int slot) {
  // Only the node itself can tell whether it got the slot with or without its data.
  if (cluster_.PastOf(slot, *this).moved_at >= migrations_.view().asked_at) {
    cluster_.PollSources();
    return migrations_.Poll([this, slot] { SendOpenSlot(slot); });
  }
  SendOpenSlot(slot);
}

void NodeStore::SendOpenSlot(int slot) {
  static_assert(call_arg::kMarker == 1 && slot_arg::kNodeWholeFor == 2 &&
                slot_arg::kWholeFor == 3 && slot_arg::kLosses == 4 && slot_arg::kLostFor == 5 &&
                slot_arg::kSeen == 6 && slot_arg::kVouched == 7 && slot_arg::kToken == 8 &&
                slot_arg::kMaxLease == 9);
  const SlotPast past = cluster_.PastOf(slot, *this);
  if (past.moved_at.has_value() && !cluster_.PollSources()) {
    return gate_.NotOpened(slot, SlotGate::Why::kMoving);
  }
  const bool known = !open_slot_sha_.empty();
  connection_.Call({known ? "EVALSHA" : "EVAL", known ? open_slot_sha_ : scripts_.open_slot_text(),
                    "1", layout_.OfSlot(slot).state_key(), past_.incarnation(),
                    absl::StrCat(absl::ToInt64Milliseconds(past.node_whole_for)),
                    absl::StrCat(absl::ToInt64Milliseconds(past.whole_for)), past_.losses(),
                    MillisOr(past.lost), MillisOr(past.seen), MillisOr(past.vouched),
                    absl::StrCat(past.token), MillisOr(past.max_lease)},
                   [this, slot, sent = clock_.Now()](const redisReply* reply) {
                     if (reply != nullptr) OnMarker(slot, sent, *reply);
                   });
  connection_.Flush();
}

void NodeStore::OnMarker(int slot, BootTime sent, const redisReply& reply) {
  const bool done = HasCells(reply, opened_slot_row::kShape) &&
                    reply.element[kCodeCell]->integer == answer::kDone;
  if (!done) return OnNotOpened(slot, reply);
  // From here on no predicted token is older than the marker, so none is below one that was lost.
  node_.server_clock().Observe(reply.element[opened_slot_row::kNow]->integer, sent);
  OpenedSlot opened = {.slot = slot,
                       .marker = std::string(TextOf(reply.element[opened_slot_row::kMarker])),
                       .grace = absl::Milliseconds(reply.element[opened_slot_row::kGrace]->integer),
                       .why = std::string(TextOf(reply.element[opened_slot_row::kWhy])),
                       .marker_gone = reply.element[opened_slot_row::kMarkerGone]->integer != 0};
  if (cluster_.OnSlotOpened(*this, opened, sent)) RefuseUnconfirmed(opened.why);
  gate_.Opened(slot, std::move(opened.marker));
}

void NodeStore::OnNotOpened(int slot, const redisReply& reply) {
  if (IsError(&reply) && KindOfError(TextOf(&reply)) == ErrorKind::kNoScript) {
    if (!std::exchange(open_slot_sha_, "").empty()) LoadOpenSlot();
    return OpenSlot(slot);
  }
  if (IsNewIncarnation(reply)) {  // data was lost since the server was met
    return past_.MeetAgain(slot, [this, slot](const absl::Status& met) {
      if (!met.ok()) return connection_.Break(std::string(met.message()));
      OpenSlot(slot);
    });
  }
  const SlotTrouble trouble = ReadSlotTrouble(TextOf(&reply));
  if (trouble.kind == SlotTrouble::Kind::kElsewhere) {
    cluster_.OnElsewhere(slot, trouble.to);
    return gate_.NotOpened(slot, SlotGate::Why::kElsewhere);
  }
  if (trouble.kind == SlotTrouble::Kind::kMoving) {
    for (const std::unique_ptr<Command>& command : gate_.TakeRenewals(slot)) {
      for (StoreRequest& renewal : command->requests) RenewAlone(std::move(renewal), false);
    }
    if (migrations_.view().migrations.empty()) migrations_.Poll();
    connection_.Flush();
    return gate_.NotOpened(slot, SlotGate::Why::kMoving);
  }
  if (trouble.kind == SlotTrouble::Kind::kDown) {
    cluster_.OnDoubt();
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

// ---- Renewals while a slot is moved

void NodeStore::RenewAlone(StoreRequest renewal, bool asked) {
  const RenewOp& op = std::get<RenewOp>(renewal.op);
  if (asked) connection_.Call({"ASKING"}, [](const redisReply*) {});
  responder_.acknowledgements().NoteWrite();
  const std::string key = layout_.LockKey(op.hold.name);
  const std::string who = WhoOf(op.hold);
  const std::string lease =
      absl::StrCat(absl::ToInt64Milliseconds(absl::Ceil(op.lease, absl::Milliseconds(1))));
  const std::string owner = op.hold.owner;
  const std::string hold_id = op.hold.hold_id;
  static_assert(renew_migrating_arg::kOwner == 1 && renew_migrating_arg::kHoldId == 2 &&
                renew_migrating_arg::kWho == 3 && renew_migrating_arg::kLease == 4);
  const uint64_t id = renewal.id;
  const auto answer = [this, asked, sent = clock_.Now(), renewal = std::move(renewal)](
                          const redisReply* reply) { OnRenewedAlone(renewal, asked, sent, reply); };
  if (!connection_.Call(
          {"EVAL", scripts_.renew_migrating_text(), "1", key, owner, hold_id, who, lease},
          answer)) {
    responder_.AnswerUnreachable(id, false);
  }
}

void NodeStore::OnRenewedAlone(StoreRequest renewal, bool asked, BootTime sent,
                               const redisReply* reply) {
  if (reply == nullptr) return responder_.AnswerUnreachable(renewal.id, true);
  const SlotTrouble trouble = ReadSlotTrouble(TextOf(reply));
  if (trouble.kind == SlotTrouble::Kind::kMoving && !asked) {
    return cluster_.RenewAt(trouble.to, std::move(renewal));
  }
  if (trouble.kind == SlotTrouble::Kind::kElsewhere) return SendBehindOthers(std::move(renewal));
  if (IsError(reply)) {
    return responder_.Answer(renewal.id, StoreFailure{StoreFailureKind::kRefused, false,
                                                      trouble.kind == SlotTrouble::Kind::kNone
                                                          ? std::string(TextOf(reply))
                                                          : kMoves});
  }
  const bool whole = reply->type == REDIS_REPLY_ARRAY && reply->elements == renewed_row::kCells;
  Result result = whole ? DecodeRenewal(absl::MakeConstSpan(reply->element, reply->elements))
                        : Result(Unexpected(*reply));
  // The data may have been lost on its way. Once the slot is open again, the hold can be reclaimed.
  if (std::holds_alternative<HoldGone>(result))
    result = StoreFailure{StoreFailureKind::kRefused, false, kMoves};
  NoteChange(renewal, sent, result);
  responder_.Answer(renewal.id, std::move(result));
}

// The move is over: it is a renewal like others again, for whoever has the slot.
void NodeStore::SendBehindOthers(StoreRequest renewal) {
  auto command = std::make_unique<Command>(Script::kRenew);
  command->slot = layout_.SlotOf(NameOf(renewal));
  command->requests.push_back(std::move(renewal));
  gate_.Send(std::move(command));
}

}  // namespace holdfast::redis
