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

void NodePast::Meet(const ServerInfo& server, int slot, Done done) {
  const bool same = !incarnation_.empty() && server.run_id == run_id_ && IsSame(server);
  if (server.run_id.empty()) {
    // A daemon that reconnects cannot tell the server from its replacement.
    const absl::Duration uptime =
        incarnation_.empty() ? server.uptime.value_or(absl::ZeroDuration()) : absl::ZeroDuration();
    not_before_ = clock_.Now() - uptime;
  }
  if (!same) {
    run_id_ = server.run_id;
    incarnation_ = server.NodeIncarnation();
    promoted_ = server.was_promoted();
    losses_.clear();
    whole_since_ = clock_.Now();
    ++lives_;
  }
  if (slot == kNoSlot) return done(absl::OkStatus());
  MeetAgain(slot, std::move(done));
}

std::vector<std::string> NodePast::MeetArguments(int slot) const {
  static_assert(call_arg::kMarker == 1 && meet_arg::kKnownFor == 2 && meet_arg::kLosses == 3 &&
                meet_arg::kPromoted == 4);
  const std::string known =
      losses_.empty() ? "" : absl::StrCat(absl::ToInt64Milliseconds(WholeFor()));
  return {"1",     layout_.OfSlot(slot).NodeKey(),    incarnation_, known,
          losses_, std::string(promoted_ ? kYes : "")};
}

void NodePast::MeetAgain(int slot, Done done) {
  const std::vector<std::string> arguments = MeetArguments(slot);
  std::vector<absl::string_view> words = {"EVAL", scripts_.meet_text()};
  words.insert(words.end(), arguments.begin(), arguments.end());
  connection_.Call(words, [this, done = std::move(done)](const redisReply* reply) {
    if (reply != nullptr) Learn(*reply, done);
  });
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
  whole_since_ = std::max(not_before_, losses_.empty() ? since : std::max(whole_since_, since));
  losses_ = losses;
  unregistered_ = reply.element[met_row::kUnregistered]->integer != 0;
  max_lease_ = absl::Milliseconds(reply.element[met_row::kMaxLease]->integer);
  done(absl::OkStatus());
}

}  // namespace holdfast::redis
