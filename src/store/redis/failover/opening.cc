// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/failover/opening.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "src/base/status.h"
#include "src/store/redis/net/unreachable.h"
#include "src/store/redis/protocol/answer_shape.h"
#include "src/store/redis/protocol/answer_words.h"
#include "src/store/redis/protocol/request_words.h"

namespace holdfast::redis {
namespace {

absl::Status Unfit(absl::string_view why) { return Fail(Reason::kStoreUnreachable, "", why); }

std::string MillisText(absl::Duration span) {
  return absl::StrCat(absl::ToInt64Milliseconds(std::max(span, absl::ZeroDuration())));
}

}  // namespace

Opening::Opening(Connection* connection, Handshake* handshake, const KeyLayout& layout,
                 const ScriptSet& scripts, bool no_grace, const Clock& clock,
                 const std::string& life, const ServerClock& server_clock)
    : connection_(connection),
      handshake_(*handshake),
      layout_(layout),
      scripts_(scripts),
      clock_(clock),
      life_(life),
      server_clock_(server_clock),
      no_grace_(no_grace) {}

void Opening::Open(const Past& past, const Done& done) {
  // In this order they follow the key below.
  static_assert(registry_key::kDaemons == 2 && registry_key::kReplicas == 3 &&
                call_arg::kMarker == 1 && open_arg::kNoGrace == 2 && open_arg::kLeft == 3 &&
                open_arg::kToken == 4 && open_arg::kLife == 5 && open_arg::kAddress == 6 &&
                open_arg::kClock == 7 && open_arg::kLastMarker == 8 && open_arg::kMaxLease == 9 &&
                open_arg::kHoldsFor == 10 && open_arg::kReset == 11 && open_arg::kEpoch == 12 &&
                open_arg::kSameFor == 13 && open_arg::kReplicas == 14 && open_arg::kMayLag == 15 &&
                open_arg::kEnd == 16);
  const BootTime now = clock_.Now();
  const std::optional<int64_t> clock_ms = server_clock_.Now();
  const Handshake::Evidence evidence = handshake_.EvidenceOfLoss(
      marker_.empty() ? std::nullopt : std::optional(now - written_at_), past.replica_may_lag);
  connection_->Call({"EVAL",
                     scripts_.open_text(),
                     "3",
                     layout_.state_key(),
                     layout_.DaemonsKey(),
                     layout_.ReplicasKey(),
                     handshake_.incarnation(),
                     no_grace_ ? kYes : "",
                     MillisText(now - written_at_),
                     absl::StrCat(past.token),
                     life_,
                     handshake_.Addresses(),
                     clock_ms.has_value() ? absl::StrCat(*clock_ms) : "",
                     marker_,
                     MillisText(max_lease_),
                     MillisText(past.held_until - now),
                     absl::StrCat(past.reset),
                     past.epoch.has_value() ? absl::StrCat(*past.epoch) : "",
                     evidence.same_for,
                     evidence.replicas,
                     evidence.may_lag},
                    [this, now, done](const redisReply* reply) {
                      if (reply != nullptr) done(Judge(*reply, now), *reply);
                    });
}

absl::StatusOr<Opening::Outcome> Opening::Judge(const redisReply& reply, BootTime sent) {
  if (!HasCells(reply, opened_row::kShape)) {
    return Unfit(WhyUnfit("EVAL", TextOf(&reply)));
  }
  const int64_t code = reply.element[kCodeCell]->integer;
  if (code == answer::kNewerFormat) {
    return Unfit(absl::StrCat("the data under ", layout_.state_key(), " has format ",
                              TextOf(reply.element[opened_row::kWhy]),
                              ", which is too new for this daemon; upgrade holdfastd"));
  }
  if (code != answer::kDone)
    return Unfit(absl::StrCat("unexpected response to the opening script: ", code));
  no_grace_ = false;
  const bool same_server = handshake_.MarkInUse();
  const std::string last =
      std::exchange(marker_, std::string(TextOf(reply.element[opened_row::kMarker])));
  const bool another = last != marker_;
  return Outcome{
      .marker = marker_,
      .forgot = !last.empty() && another,
      .grace = absl::Milliseconds(reply.element[opened_row::kGrace]->integer),
      .why = std::string(TextOf(reply.element[opened_row::kWhy])),
      .same_server = same_server,
      .repl_id = handshake_.server().repl_id,
      .early = reply.element[opened_row::kEarly]->integer != 0,
      .dated = sent - absl::Milliseconds(reply.element[opened_row::kAge]->integer) - kClockSkew,
      .entry = {.new_opening = another,
                .up_to_date = reply.element[opened_row::kUpToDate]->integer != 0,
                .blind = absl::Milliseconds(reply.element[opened_row::kBlind]->integer),
                .replicas = TextsOf(*reply.element[opened_row::kReplicas]),
                .max_lease = absl::Milliseconds(reply.element[opened_row::kMaxLease]->integer),
                .announcing = absl::Milliseconds(reply.element[opened_row::kAnnouncing]->integer),
                .known_lease = absl::Milliseconds(reply.element[opened_row::kKnownLease]->integer),
                .connected = reply.element[opened_row::kConnected]->integer,
                .resets = reply.element[opened_row::kResets]->integer},
      .sent = sent,
      .server_ms = reply.element[opened_row::kNow]->integer};
}

}  // namespace holdfast::redis
