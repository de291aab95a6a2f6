// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/cluster/node_monitor.h"

#include <algorithm>
#include <limits>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "src/store/redis/cluster/cluster_store.h"
#include "src/store/redis/net/unreachable.h"
#include "src/store/redis/protocol/answer_shape.h"

namespace holdfast::redis {
namespace {

constexpr absl::Duration kTickInterval = absl::Seconds(1);
constexpr int kTicksPerRecord = 10;
constexpr absl::Duration kOverduePing = absl::Milliseconds(500);

// From a line of INFO commandstats, such as "cmdstat_migrate:calls=3,usec=...".
uint64_t CallsOf(absl::string_view command, absl::string_view statistics) {
  const std::string head = absl::StrCat("cmdstat_", command, ":calls=");
  const size_t at = statistics.find(head);
  if (at == absl::string_view::npos) return 0;
  statistics.remove_prefix(at + head.size());
  uint64_t calls = 0;
  return absl::SimpleAtoi(statistics.substr(0, statistics.find(',')), &calls) ? calls : 0;
}

}  // namespace

NodeMonitor::NodeMonitor(const RedisStoreOptions& options, NodeState* state, Node* node,
                         uv_loop_t* loop, ClusterStore* cluster)
    : state_(*state),
      node_(*node),
      connection_(node->connection()),
      cluster_(*cluster),
      clock_(*options.clock),
      own_max_lease_(options.max_lease),
      timer_(loop, [this] { OnTick(); }) {}

void NodeMonitor::Start(const Then& then) {
  state_.history.OnHandshake(node_.handshake().server(), clock_.Now());
  const Then poll = [this, then] {
    ReportMaxLease();
    ReadOtherDaemons();
    PollActivity([this, then] {
      timer_.Start(kTickInterval);
      then();
    });
  };
  const int slot = cluster_.topology().FirstSlotOf(state_);
  if (slot == kNoSlot) return poll();
  state_.history.hides_an_id() ? ReadHiddenRecord(slot, poll) : ReadRecord(slot, poll);
}

void NodeMonitor::Stop() {
  timer_.Stop();
  connection_is_new_ = true;
  polling_ = poll_again_ = false;
  after_this_poll_.clear();
  after_next_poll_.clear();
}

void NodeMonitor::OnTick() {
  timer_.Start(kTickInterval);
  // A server keeps its connections when it is made a replica, and a primary again.
  const bool asked = connection_.Call({"INFO", "replication"}, [this](const redisReply* reply) {
    if (reply == nullptr || IsError(reply)) return;
    ServerInfo server;
    ParseInfo(TextOf(reply), &server);
    replicas_ = std::max(replicas_, server.replicas.size());
    misses_replica_ =
        server.connected_replicas < replicas_ ||
        std::ranges::any_of(server.replicas, [](const auto& one) { return one.lag > 1; });
    if (!state_.history.IsSame(server)) connection_.Break("the server has become a replica");
  });
  const int slot = cluster_.topology().FirstSlotOf(state_);
  if (asked && ++ticks_ % kTicksPerRecord == 0 && slot != kNoSlot) {
    // By its SHA, which costs the server less. Later commands may overtake it.
    connection_.CallScript(node_.scripts().meet_text(), RecordArguments(slot),
                           [this, slot, sent = clock_.Now()](const redisReply* reply) {
                             ObserveClock(reply, sent);
                             if (reply != nullptr) OnRecord(slot, *reply, nullptr);
                           });
  }
  if (asked) ReadOtherDaemons();
  if (asked) PollActivity();
  connection_.Flush();
}

void NodeMonitor::ReadOtherDaemons() {
  const int slot = cluster_.topology().FirstSlotOf(state_);
  if (slot == kNoSlot) return;
  const auto on_reply = [this](const redisReply* reply) {
    int64_t millis = 0;
    if (reply == nullptr || reply->elements != 3 ||
        !absl::SimpleAtoi(TextOf(reply->element[0]), &millis)) {
      return;
    }
    max_lease_ = absl::Milliseconds(millis);
    ReportMaxLease();
    node_.encoder().set_mixed(!absl::StartsWith(TextOf(reply->element[1]), "00") ||
                              (absl::SimpleAtoi(TextOf(reply->element[2]), &millis) &&
                               millis > node_.server_clock().Now()));
  };
  connection_.Call({"HMGET", node_.layout().OfSlot(slot).NodeKey(), state_field::kMaxLease,
                    node_field::kSince, state_field::kMixedUntil},
                   on_reply);
}

void NodeMonitor::ReportMaxLease() {
  const absl::Duration before = std::exchange(reported_max_lease_, max_lease_);
  if (const auto warning = MaxLeaseWarning(own_max_lease_, max_lease_, before)) {
    node_.log()(LogLevel::kWarn, *warning);
  }
  cluster_.recovery().NoteMaxLease(max_lease_, clock_.Now());
}

// ---- The node's record

void NodeMonitor::ReadRecord(int slot, const Then& then) {
  CallMeet(RecordArguments(slot),
           [this, slot, then](const redisReply& reply) { OnRecord(slot, reply, then); });
}

void NodeMonitor::RefreshRecord() {
  const int slot = cluster_.topology().FirstSlotOf(state_);
  if (!node_.up() || slot == kNoSlot) return;
  ReadRecord(slot, nullptr);
  connection_.Flush();
}

// For a server that hides an id, with the evidence for hidden_loss.lua.
void NodeMonitor::ReadHiddenRecord(int slot, const Then& then) {
  const Handshake::Evidence evidence = node_.handshake().EvidenceOfLoss(
      record_read_at_.has_value() ? std::optional(clock_.Now() - *record_read_at_) : std::nullopt,
      node_.responder().acknowledgements().replica_may_lag());
  const auto on_reply = [this, slot, then](const redisReply& reply) {
    last_grant_ = {};
    if (!HasCells(reply, met_row::kShape)) {
      state_.history.OnUnverified(clock_.Now());
    } else if (const absl::string_view doubt = TextOf(reply.element[met_row::kDoubt]);
               !doubt.empty()) {
      node_.log()(LogLevel::kWarn, doubt);
    }
    OnRecord(slot, reply, then);
  };
  const Grant last = last_grant_;
  if (last.slot == kNoSlot) return CallMeet(RecordArguments(slot, evidence), on_reply);
  // Data that lacks any grant lacks the last one. An error means that its slot has gone.
  connection_.Call(
      {"HGET", node_.layout().OfSlot(last.slot).state_key(), state_field::kToken},
      [=, this](const redisReply* reply) {
        if (reply == nullptr) return;
        int64_t stored = 0;
        const bool has_it = absl::SimpleAtoi(TextOf(reply), &stored) && stored >= last.token;
        CallMeet(RecordArguments(slot, evidence, !has_it && !IsError(reply)), on_reply);
      });
}

std::vector<std::string> NodeMonitor::RecordArguments(int slot, const Handshake::Evidence& evidence,
                                                      bool lacks_grant) const {
  static_assert(call_arg::kMarker == 1 && meet_arg::kKnownFor == 2 && meet_arg::kLosses == 3 &&
                meet_arg::kInfoCalls == 4 && meet_arg::kPromoted == 5 &&
                meet_arg::kLacksGrant == 6 && meet_arg::kSameFor == 7 && meet_arg::kReplicas == 8 &&
                meet_arg::kMayLag == 9);
  const NodeHistory& history = state_.history;
  // Statistics that were reset may excuse a missing record only if its slot has changed.
  const bool needs_record =
      state_.activity.was_reset && slot == record_slot_ && !history.losses().empty();
  const uint64_t least_info_calls =
      needs_record ? std::numeric_limits<uint64_t>::max() : history.least_info_calls();
  const int64_t intact_ms = absl::ToInt64Milliseconds(clock_.Now() - history.intact_since());
  return {"1",
          node_.layout().OfSlot(slot).NodeKey(),
          history.incarnation(),
          history.losses().empty() ? "" : absl::StrCat(intact_ms),
          history.losses(),
          absl::StrCat(least_info_calls),
          std::string(history.was_promoted() ? kYes : ""),
          std::string(lacks_grant ? kYes : ""),
          evidence.same_for,
          evidence.replicas,
          evidence.may_lag};
}

void NodeMonitor::CallMeet(const std::vector<std::string>& arguments,
                           std::function<void(const redisReply&)> on_reply) {
  std::vector<absl::string_view> words = {"EVAL", node_.scripts().meet_text()};
  words.insert(words.end(), arguments.begin(), arguments.end());
  connection_.Call(
      words, [this, sent = clock_.Now(), on_reply = std::move(on_reply)](const redisReply* reply) {
        ObserveClock(reply, sent);
        if (reply != nullptr) on_reply(*reply);
      });
}

void NodeMonitor::ObserveClock(const redisReply* reply, BootTime sent) {
  if (reply == nullptr || !HasCells(*reply, met_row::kShape)) return;
  node_.server_clock().Observe(reply->element[met_row::kNow]->integer, sent);
}

void NodeMonitor::OnRecord(int slot, const redisReply& reply, const Then& then) {
  // If the record's slot has gone, the next one that is opened here takes the record.
  const bool slot_gone = ReadSlotTrouble(TextOf(&reply)).kind != SlotTrouble::Kind::kNone;
  if (HasCells(reply, met_row::kShape)) {
    record_read_at_ = clock_.Now();
    if (slot == cluster_.topology().FirstSlotOf(state_)) record_slot_ = slot;
    const int64_t server_ms = reply.element[met_row::kNow]->integer;
    const int64_t cautious_ms =
        node_.server_clock().cautious_clock().At(*record_read_at_).value_or(server_ms);
    state_.history.OnInfoCalls(static_cast<uint64_t>(reply.element[met_row::kInfoCalls]->integer),
                               *record_read_at_);
    state_.history.OnRecord(absl::Milliseconds(reply.element[met_row::kIntactFor]->integer),
                            absl::Milliseconds(std::max<int64_t>(server_ms - cautious_ms, 0)),
                            std::string(TextOf(reply.element[met_row::kLosses])),
                            reply.element[met_row::kUnregistered]->integer != 0, *record_read_at_);
    max_lease_ = absl::Milliseconds(reply.element[met_row::kMaxLease]->integer);
  } else if (!slot_gone && then != nullptr) {
    return connection_.Break(WhyUnfit("EVAL", TextOf(&reply)));
  }
  if (then != nullptr) then();
}

// ---- Slot activity

void NodeMonitor::PollActivity(Then then) {
  if (then != nullptr) after_next_poll_.push_back(std::move(then));
  poll_again_ = true;
  if (!polling_) BeginPoll();
}

// A transient error must not count as a poll that found nothing.
bool NodeMonitor::HasResponded(absl::string_view command, const redisReply* reply) {
  if (!IsTransientError(reply)) return reply != nullptr;
  connection_.Break(WhyUnfit(command, TextOf(reply)));
  return false;
}

void NodeMonitor::BeginPoll() {
  poll_again_ = false;
  after_this_poll_ = std::exchange(after_next_poll_, {});
  if (state_.activity.was_reset) RefreshRecord();
  polling_ = connection_.Call({"INFO", "commandstats"},
                              [this, now = clock_.Now()](const redisReply* reply) {
                                if (HasResponded("INFO", reply)) OnStatistics(TextOf(reply), now);
                              });
  connection_.Flush();
}

void NodeMonitor::OnStatistics(absl::string_view statistics, BootTime asked_at) {
  state_.history.OnInfoCalls(CallsOf("info", statistics), clock_.Now());
  SlotActivity activity{.migrate_calls = CallsOf("migrate", statistics),
                        .addslots_calls = CallsOf("cluster|addslots", statistics) +
                                          CallsOf("cluster|addslotsrange", statistics),
                        .was_reset = CallsOf("config|resetstat", statistics) > 0,
                        .asked_at = asked_at};
  for (const char* command : {"flushall", "flushdb", "cluster|flushslot", "sflush"}) {
    activity.flush_calls += CallsOf(command, statistics);
  }
  if (absl::StrContains(statistics, "cmdstat_cluster|")) {
    activity.setslot_calls = CallsOf("cluster|setslot", statistics);
  }
  // CLUSTER NODES is too expensive for every daemon to call it every second.
  const bool unchanged = !std::exchange(connection_is_new_, false) &&
                         state_.activity.migrations.empty() && activity.setslot_calls.has_value() &&
                         activity.setslot_calls == state_.activity.setslot_calls;
  const bool in_doubt = misses_replica_ || !node_.server_clock().confirmed().is_infinite();
  if (unchanged && !in_doubt) return EndPoll(std::move(activity));
  connection_.Call({"CLUSTER", "NODES"}, [this, activity](const redisReply* reply) mutable {
    if (!HasResponded("CLUSTER NODES", reply)) return;
    if (!IsError(reply)) activity.migrations = ParseMigrations(TextOf(reply));
    OnContacts(IsError(reply) ? Contacts() : ParseContacts(TextOf(reply)), activity.asked_at);
    EndPoll(std::move(activity));
  });
  connection_.Flush();
}

// A node pings a peer at most half a cluster-node-timeout after their last contact, and stops
// serving a whole one after that ping. So its replica can be promoted before it stops, but not
// before it pings.
void NodeMonitor::OnContacts(const Contacts& contacts, BootTime asked_at) {
  replicas_ = contacts.replicas;
  ServerClock& server_clock = node_.server_clock();
  const int64_t now_ms = server_clock.Now().value_or(0);
  const absl::Duration silence =
      absl::Milliseconds(now_ms - contacts.unanswered_since.value_or(now_ms));
  if (silence < kOverduePing) return server_clock.set_confirmed(BootTime::Infinite());
  if (!server_clock.confirmed().is_infinite()) return;
  node_.log()(LogLevel::kWarn,
              "the server has lost contact with most other primaries, and may be replaced");
  server_clock.set_confirmed(asked_at - silence);
}

void NodeMonitor::EndPoll(SlotActivity activity) {
  state_.history.OnResponse(activity.asked_at);
  cluster_.OnActivity(state_, std::move(activity));
  for (const Then& then : std::exchange(after_this_poll_, {})) then();
  polling_ = false;
  if (poll_again_) BeginPoll();
}

}  // namespace holdfast::redis
