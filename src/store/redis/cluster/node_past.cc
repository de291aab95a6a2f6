// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/cluster/node_past.h"

#include <algorithm>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "src/base/status.h"
#include "src/store/redis/cluster/slot_map.h"
#include "src/store/redis/net/unreachable.h"
#include "src/store/redis/protocol/answer_shape.h"
#include "src/store/redis/protocol/answer_words.h"
#include "src/store/redis/protocol/request_words.h"

namespace holdfast::redis {

bool NodePast::IsSame(const ServerInfo& server) const {
  if (server.role != "master") return false;
  // Without replicas a server forgets its promotion after a while.
  if (!server.was_promoted()) return true;
  ServerInfo now = server;
  now.run_id = run_id_;
  return run_id_.empty() || now.NodeIncarnation() == incarnation_;
}

void NodePast::Meet(const Handshake& handshake, bool replica_may_lag, int slot, Done done) {
  const ServerInfo& server = handshake.server();
  const bool same = !incarnation_.empty() && server.run_id == run_id_ && IsSame(server);
  hides_an_id_ = server.hides_an_id();
  if (same && hides_an_id_) ++lives_;
  if (!same) {
    run_id_ = server.run_id;
    incarnation_ = server.NodeIncarnation();
    promoted_ = server.was_promoted();
    losses_.clear();
    whole_since_ = clock_.Now();
    ++lives_;
  }
  if (slot == kNoSlot) return done(absl::OkStatus());
  if (!hides_an_id_) return MeetAgain(slot, std::move(done));
  const Handshake::Evidence evidence = handshake.EvidenceOfLoss(
      met_at_.has_value() ? std::optional(clock_.Now() - *met_at_) : std::nullopt, replica_may_lag);
  const Grant last = last_grant_;
  if (last.slot == kNoSlot) return MeetHidden(slot, evidence, false, std::move(done));
  // Data that lacks any grant lacks the last one. An error means that its slot has gone.
  connection_.Call({"HGET", layout_.OfSlot(last.slot).state_key(), state_field::kToken},
                   [=, this](const redisReply* reply) {
                     if (reply == nullptr) return;
                     int64_t stored = 0;
                     const bool has_it =
                         absl::SimpleAtoi(TextOf(reply), &stored) && stored >= last.token;
                     MeetHidden(slot, evidence, !has_it && !IsError(reply), done);
                   });
}

void NodePast::MeetHidden(int slot, const Handshake::Evidence& evidence, bool lacks_grant,
                          Done done) {
  Send(MeetArguments(slot, evidence, lacks_grant),
       [this, done = std::move(done)](const redisReply& reply) {
         last_grant_ = {};
         if (!HasCells(reply, met_row::kShape)) {
           whole_since_ = unverified_at_ = clock_.Now();
         } else if (const absl::string_view doubt = TextOf(reply.element[met_row::kDoubt]);
                    !doubt.empty()) {
           log_(LogLevel::kWarn, doubt);
         }
         Learn(reply, done);
       });
}

std::vector<std::string> NodePast::MeetArguments(int slot, const Handshake::Evidence& evidence,
                                                 bool lacks_grant) const {
  static_assert(call_arg::kMarker == 1 && meet_arg::kKnownFor == 2 && meet_arg::kLosses == 3 &&
                meet_arg::kPromoted == 4 && meet_arg::kLacksGrant == 5 && meet_arg::kSameFor == 6 &&
                meet_arg::kReplicas == 7 && meet_arg::kMayLag == 8);
  const std::string known =
      losses_.empty() ? "" : absl::StrCat(absl::ToInt64Milliseconds(WholeFor()));
  return {"1",
          layout_.OfSlot(slot).NodeKey(),
          incarnation_,
          known,
          losses_,
          std::string(promoted_ ? kYes : ""),
          std::string(lacks_grant ? kYes : ""),
          evidence.same_for,
          evidence.replicas,
          evidence.may_lag};
}

void NodePast::Send(const std::vector<std::string>& arguments,
                    std::function<void(const redisReply&)> then) {
  std::vector<absl::string_view> words = {"EVAL", scripts_.meet_text()};
  words.insert(words.end(), arguments.begin(), arguments.end());
  connection_.Call(words, [then = std::move(then)](const redisReply* reply) {
    if (reply != nullptr) then(*reply);
  });
}

void NodePast::MeetAgain(int slot, Done done) {
  Send(MeetArguments(slot),
       [this, done = std::move(done)](const redisReply& reply) { Learn(reply, done); });
}

void NodePast::KeepRecord(int slot) {
  connection_.CallScript(scripts_.meet_text(), MeetArguments(slot),
                         [this](const redisReply* reply) {
                           if (reply != nullptr) Learn(*reply, [](const absl::Status&) {});
                         });
}

void NodePast::ReadMaxLease(int slot, std::function<void()> done) {
  connection_.Call({"HGET", layout_.OfSlot(slot).NodeKey(), state_field::kMaxLease},
                   [this, done = std::move(done)](const redisReply* reply) {
                     int64_t millis = 0;
                     if (reply == nullptr || !absl::SimpleAtoi(TextOf(reply), &millis)) return;
                     max_lease_ = absl::Milliseconds(millis);
                     done();
                   });
}

void NodePast::Learn(const redisReply& reply, const Done& done) {
  if (!HasCells(reply, met_row::kShape)) {
    // The record's slot has gone. The next one that is opened here takes it.
    const bool moved = ReadSlotTrouble(TextOf(&reply)).kind != SlotTrouble::Kind::kNone;
    return done(moved ? absl::OkStatus()
                      : Fail(Reason::kStoreUnreachable, "", WhyUnfit("EVAL", TextOf(&reply))));
  }
  const std::string losses(TextOf(reply.element[met_row::kLosses]));
  const BootTime since =
      clock_.Now() - absl::Milliseconds(reply.element[met_row::kWholeFor]->integer);
  if (!losses_.empty() && losses != losses_) ++lives_;
  // What is known can only be found to be too good, but for the first time.
  whole_since_ = std::max(unverified_at_, losses_.empty() ? since : std::max(whole_since_, since));
  losses_ = losses;
  met_at_ = clock_.Now();
  unregistered_ = reply.element[met_row::kUnregistered]->integer != 0;
  max_lease_ = absl::Milliseconds(reply.element[met_row::kMaxLease]->integer);
  done(absl::OkStatus());
}

}  // namespace holdfast::redis
