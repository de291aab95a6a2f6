// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/failover/recovery_driver.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "src/store/redis/net/unreachable.h"
#include "src/store/redis/protocol/answer_shape.h"

namespace holdfast::redis {
namespace {

std::string MillisText(absl::Duration span) {
  return absl::StrCat(absl::ToInt64Milliseconds(std::max(span, absl::ZeroDuration())));
}

}  // namespace

RecoveryDriver::RecoveryDriver(Parts parts, uv_loop_t* loop,
                               std::function<void(Recovery::Effect&)> apply)
    : parts_(std::move(parts)),
      apply_(std::move(apply)),
      effects_([this](Recovery::Effect& effect) { ApplyOne(effect); }),
      timers_{MakeTimer(loop, Recovery::Timer::kHeartbeat),
              MakeTimer(loop, Recovery::Timer::kRegistration),
              MakeTimer(loop, Recovery::Timer::kReplicaWait),
              MakeTimer(loop, Recovery::Timer::kGrace)} {}

BeatTimer RecoveryDriver::MakeTimer(uv_loop_t* loop, Recovery::Timer timer) {
  return {loop, [this, timer] {
            if (timer == Recovery::Timer::kRegistration && !parts_.connection.connected()) return;
            Apply(parts_.recovery.OnTimer(timer, parts_.clock.Now()));
          }};
}

void RecoveryDriver::ApplyOne(Recovery::Effect& effect) {
  if (const auto* set = std::get_if<Recovery::SetTimer>(&effect)) {
    BeatTimer& timer = timers_.at(static_cast<size_t>(set->timer));
    if (!set->after.has_value()) return timer.Stop();
    return set->aligned ? timer.StartAligned(*set->after) : timer.Start(*set->after);
  }
  if (const auto* warn = std::get_if<Recovery::Warn>(&effect)) {
    return parts_.log(LogLevel::kWarn, warn->text);
  }
  if (std::holds_alternative<Recovery::ReadReplicas>(effect)) return ReadReplicas();
  if (std::holds_alternative<Recovery::AwaitRoster>(effect)) return AwaitRoster();
  apply_(effect);
}

void RecoveryDriver::Stop() {
  Apply(parts_.recovery.SignOff(parts_.clock.Now()));
  Apply(parts_.recovery.OnDisconnected());
  for (BeatTimer& timer : timers_) timer.Stop();
}

void RecoveryDriver::Open(const Observed& observed, std::function<void(const redisReply&)> done) {
  // The order of the keys and arguments below.
  static_assert(registry_key::kDaemons == 2 && registry_key::kReplicas == 3 &&
                call_arg::kMarker == 1 && open_arg::kNoGrace == 2 && open_arg::kLeft == 3 &&
                open_arg::kToken == 4 && open_arg::kInstance == 5 && open_arg::kAddress == 6 &&
                open_arg::kClock == 7 && open_arg::kLastMarker == 8 && open_arg::kMaxLease == 9 &&
                open_arg::kHoldsFor == 10 && open_arg::kReset == 11 && open_arg::kEpoch == 12 &&
                open_arg::kSameFor == 13 && open_arg::kReplicas == 14 && open_arg::kMayLag == 15 &&
                open_arg::kCautious == 16 && open_arg::kEnd == 17);
  const BootTime now = parts_.clock.Now();
  const Recovery::Facts facts = parts_.recovery.FactsForOpen(now);
  std::string clock;
  if (const std::optional<int64_t> expected = parts_.server_clock.Now()) {
    clock =
        parts_.handshake.ClockAgrees(*expected, now) ? std::string(kYes) : absl::StrCat(*expected);
  }
  const Handshake::Evidence evidence = parts_.handshake.EvidenceOfLoss(
      facts.last_marker.empty() ? std::nullopt : std::optional(facts.since_write),
      observed.replica_may_lag);
  parts_.connection.Call({"EVAL",
                          parts_.scripts.open_text(),
                          "3",
                          parts_.layout.state_key(),
                          parts_.layout.DaemonsKey(),
                          parts_.layout.ReplicasKey(),
                          parts_.handshake.incarnation(),
                          facts.no_grace ? kYes : "",
                          MillisText(facts.since_write),
                          absl::StrCat(observed.token),
                          facts.instance,
                          parts_.handshake.Addresses(),
                          clock,
                          facts.last_marker,
                          MillisText(facts.max_lease),
                          MillisText(facts.holds_for),
                          absl::StrCat(facts.reset),
                          observed.epoch.has_value() ? absl::StrCat(*observed.epoch) : "",
                          evidence.same_for,
                          evidence.replicas,
                          evidence.may_lag,
                          absl::StrCat(parts_.server_clock.Cautious())},
                         [this, now, done = std::move(done)](const redisReply* reply) {
                           if (reply == nullptr) return;
                           OnOpened(*reply, now);
                           done(*reply);
                         });
}

void RecoveryDriver::OnOpened(const redisReply& reply, BootTime sent) {
  using namespace opened_row;
  if (!HasCells(reply, kShape)) return parts_.connection.Break(WhyUnfit("EVAL", TextOf(&reply)));
  const auto number = [&](size_t cell) { return reply.element[cell]->integer; };
  if (number(kCodeCell) == answer::kNewerFormat) {
    return parts_.connection.Break(absl::StrCat(
        "the data under ", parts_.layout.state_key(), " has format ", TextOf(reply.element[kWhy]),
        ", which is too new for this daemon; upgrade holdfastd"));
  }
  if (number(kCodeCell) != answer::kDone ||
      !HasCells(*reply.element[kRoster], roster_row::kShape)) {
    return parts_.connection.Break(
        absl::StrCat("unexpected response to the opening script: ", number(kCodeCell)));
  }
  if (!parts_.handshake.MarkInUse()) parts_.server_clock.Reset();
  parts_.server_clock.Observe(number(kNow), sent);
  Apply(parts_.recovery.OnOpened({.marker = std::string(TextOf(reply.element[kMarker])),
                                  .grace = absl::Milliseconds(number(kGrace)),
                                  .why = std::string(TextOf(reply.element[kWhy])),
                                  .early = number(kEarly) != 0,
                                  .age = absl::Milliseconds(number(kAge)),
                                  .repl_id = parts_.handshake.server().repl_id,
                                  .entry = {.up_to_date = number(kUpToDate) != 0,
                                            .blind = absl::Milliseconds(number(kBlind)),
                                            .replicas = TextsOf(*reply.element[kReplicas]),
                                            .max_lease = absl::Milliseconds(number(kMaxLease)),
                                            .announcing = absl::Milliseconds(number(kAnnouncing)),
                                            .known_lease = absl::Milliseconds(number(kKnownLease)),
                                            .connected = number(kConnected),
                                            .resets = number(kResets)},
                                  .roster = ReadRoster(*reply.element[kRoster], number(kGrace) > 0),
                                  .sent = sent},
                                 parts_.clock.Now()));
}

void RecoveryDriver::EncodeEntry(absl::string_view head, absl::string_view script,
                                 RespWriter* out) const {
  out->Begin(2 + kRegistryArgs);
  out->Arg(head);
  out->Arg(script);
  RegistryCall call = parts_.recovery.Entry(parts_.clock.Now());
  call.token = parts_.note_token(0);
  EncodeRegistry(parts_.recovery.marker(), call, parts_.server_clock.Cautious(), parts_.layout,
                 out);
}

Pipeline::Verdict RecoveryDriver::OnEntryWritten(const redisReply& reply, BootTime sent) {
  const Outcome outcome = DecodeOutcome(reply, 0);
  if (outcome.kind == Outcome::Kind::kNewIncarnation) {
    Apply(parts_.recovery.OnGrace(outcome.grace, kMarkerDiffers, parts_.clock.Now()));
    return {nullptr, true};  // opening the marker again writes the entry
  }
  using namespace registry_row;
  if (!HasCells(reply, kShape) || !HasCells(*reply.element[kRoster], roster_row::kShape)) return {};
  const auto number = [&](size_t cell) { return reply.element[cell]->integer; };
  parts_.server_clock.Observe(number(kNow), sent);
  Apply(parts_.recovery.OnEntryWritten({.blind = absl::Milliseconds(number(kBlind)),
                                        .replicas = TextsOf(*reply.element[kReplicas]),
                                        .max_lease = absl::Milliseconds(number(kMaxLease)),
                                        .connected = number(kConnected),
                                        .resets = number(kResets),
                                        .reset_wanted = number(kResetWanted)},
                                       ReadRoster(*reply.element[kRoster], number(kGrace) > 0),
                                       absl::Milliseconds(number(kGrace)), number(kEarly) != 0,
                                       sent, parts_.clock.Now()));
  return {};
}

RosterDuty::Status RecoveryDriver::ReadRoster(const redisReply& row, bool in_grace) const {
  using namespace roster_row;
  const auto number = [&](size_t cell) { return row.element[cell]->integer; };
  const int64_t cautious = parts_.server_clock.Cautious();
  const auto left = [&](size_t cell) {
    return absl::Milliseconds(std::max<int64_t>(number(cell), cautious) - cautious);
  };
  parts_.note_token(number(kToken));
  RosterDuty::Status status{.response = {.in_grace = in_grace,
                                         .wanted = number(kWanted),
                                         .confirmed = number(kConfirmed),
                                         .number = number(kNumber),
                                         .keeps = number(kKeeps) != 0},
                            .vouched_for = left(kVouchedUntil),
                            .kept_at = number(kKeptAt),
                            .kept_for = left(kKeptUntil),
                            .protected_for = left(kProtected),
                            .awaited = std::string(TextOf(row.element[kAwaited]))};
  const std::vector<std::string> texts = TextsOf(*row.element[kEntries]);
  for (size_t i = 0; i + 1 < texts.size(); i += 2) {
    for (const absl::string_view name : absl::StrSplit(texts[i], ' ')) {
      status.response.entries.push_back({std::string(name), texts[i + 1]});
    }
  }
  return status;
}

void RecoveryDriver::AwaitRoster() {
  const std::string& marker = parts_.recovery.opened_marker();
  const auto on_row = [this, marker, sent = parts_.clock.Now()](const redisReply* row) {
    if (row == nullptr || !HasCells(*row, roster_row::kShape) ||
        marker != parts_.recovery.opened_marker())
      return;
    Apply(parts_.recovery.OnRosterRead(ReadRoster(*row, /*in_grace=*/false), sent,
                                       parts_.clock.Now()));
  };
  parts_.connection.Call({"EVAL", parts_.scripts.await_roster_text(), "1",
                          parts_.layout.state_key(), marker, absl::StrCat(roster_turn_++)},
                         on_row);
  parts_.connection.Flush();
}

void RecoveryDriver::ReadReplicas() {
  const auto on_info = [this](const redisReply* reply) {
    if (reply == nullptr || IsError(reply)) return;
    ServerInfo server;
    ParseInfo(TextOf(reply), &server);
    Apply(parts_.recovery.OnReplicas(server, parts_.clock.Now()));
  };
  // The first INFO gives an offset that covers the entry. WAIT makes the replicas report theirs at
  // once, instead of within a second.
  parts_.connection.Call({"INFO", "replication"}, on_info);
  parts_.connection.Call({"WAIT", "255", "1"}, [](const redisReply*) {});
  parts_.connection.Call({"INFO", "replication"}, on_info);
  parts_.connection.Flush();
}

void RecoveryDriver::EndGrace() {
  if (!parts_.recovery.ready()) return;
  parts_.connection.Call({"EVAL", parts_.scripts.end_grace_text(), "1", parts_.layout.state_key(),
                          parts_.recovery.marker()},
                         [this](const redisReply* reply) {
                           if (!IsError(reply)) return;
                           parts_.log(LogLevel::kWarn, WhyUnfit("EVAL", TextOf(reply)));
                         });
  Apply({Recovery::WriteEntry{}});  // its response carries the remaining grace period
}

}  // namespace holdfast::redis
