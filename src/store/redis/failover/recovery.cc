// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/failover/recovery.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "src/base/durations.h"
#include "src/store/redis/net/unreachable.h"
#include "src/store/redis/protocol/answer_shape.h"

namespace holdfast::redis {
namespace {

constexpr char kRaisedMaxLease[] =
    "this daemon has a greater --max-lease than the others, and waits until they have read it";
constexpr char kMissingReplica[] =
    "a replica that could be promoted does not know this daemon yet; the wait ends sooner only if "
    "that replica or a daemon that ran before responds";

bool IsSessionless(const StoreRequest& request) {
  return std::visit(
      [](const auto& op) {
        if constexpr (requires { op.hold; }) {
          return op.hold.session.empty();
        } else {
          return false;
        }
      },
      request.op);
}

}  // namespace

void WarnOfGreaterMaxLease(absl::Duration own, absl::Duration greatest, absl::Duration before,
                           const LogFunction& log) {
  if (greatest == before || greatest < own + absl::Milliseconds(1)) return;
  log(LogLevel::kWarn,
      absl::StrCat("another daemon on this store has --max-lease=", DurationText(greatest),
                   " and this one has ", DurationText(own),
                   "; grace periods follow the greater value. Use the same value on all daemons"));
}

Recovery::Recovery(const Parts& parts, absl::Duration max_lease, bool no_grace, uint64_t instance,
                   uv_loop_t* loop, Host* host)
    : parts_(parts),
      max_lease_(max_lease),
      clock_(*parts.clock),
      host_(*host),
      registration_(max_lease, instance, parts.connection, loop, clock_,
                    {[this] {
                       if (in_use_) host_.WriteEntry();
                     },
                     [this] { OnStanding(); }}),
      opening_(parts.connection, parts.handshake, *parts.layout, *parts.scripts, no_grace, clock_,
               registration_.life(), *parts.server_clock),
      recent_changes_(max_lease),
      reclaim_(parts.last_repeat_id),
      grace_timer_(loop, [this] { OnGraceTimer(); }),
      replicas_timer_(loop, [this] { OnStanding(); }) {}

void Recovery::Open(Opening::Past past, const std::function<void()>& done) {
  past.held_until = held_until_;
  past.reset = registration_.reset();
  opening_.Open(past,
                [this, done](absl::StatusOr<Opening::Outcome> outcome, const redisReply& reply) {
                  if (outcome.ok()) {
                    OnOutcome(*std::move(outcome));
                  } else {
                    host_.OnError(reply);
                    parts_.connection->Break(std::string(outcome.status().message()));
                  }
                  done();
                });
}

void Recovery::OnOutcome(Opening::Outcome opened) {
  if (!opened.same_server) parts_.server_clock->Reset();
  parts_.server_clock->Observe(opened.server_ms, opened.sent);
  repl_id_ = opened.repl_id;
  NoteEntry(opened.entry, opened.early, opened.sent);
  if (in_use_ || opened.forgot || !registration_.standing().waits_for_replicas()) {
    return Use(opened);
  }
  // The replicas usually have the entry in a moment. Waiting avoids reporting a grace period.
  awaiting_replicas_ = std::move(opened);
  replicas_timer_.Start(kReplicaWait);
}

void Recovery::NoteEntry(const Standing::Entry& entry, bool early, BootTime sent) {
  opening_.NoteWritten(sent);
  opening_.NoteMaxLease(entry.max_lease);
  WarnOfGreaterMaxLease(max_lease_, entry.max_lease,
                        std::exchange(greatest_max_lease_, entry.max_lease), parts_.log);
  has_replicas_ = !entry.replicas.empty() || entry.connected > 0;
  host_.OnReplication(has_replicas_ ? repl_id_ : "");
  registration_.OnWritten(entry, early, sent);
}

void Recovery::Use(const Opening::Outcome& opened) {
  const bool changed = marker_ != opened.marker || opened.grace > absl::ZeroDuration();
  marker_ = opened.marker;
  in_use_ = true;
  host_.OnOpened(opened, changed);
  if (opened.forgot) {
    recent_changes_.set_restoring(true);
    RecentChanges::ToRepeat recent = recent_changes_.Take(opened.dated, clock_.Now());
    std::vector<StoreRequest> repeats =
        reclaim_.Begin(opened.early ? std::move(recent) : RecentChanges::ToRepeat());
    host_.OnDataLost(opened.why);
    host_.Repeat(std::move(repeats));
  }
  NoteGrace(opened.grace, opened.why);
}

void Recovery::OnStanding() {
  if (awaiting_replicas_.has_value()) return Use(*std::exchange(awaiting_replicas_, std::nullopt));
  if (in_use_) ReportGrace("every replica knows this daemon");
}

void Recovery::OnDisconnected() {
  in_use_ = false;
  awaiting_replicas_.reset();
  replicas_timer_.Stop();
  registration_.OnDisconnected();
}

void Recovery::SignOff() {
  if (in_use_) {
    leaves_ = std::max(held_until_ - clock_.Now(), absl::ZeroDuration());
    host_.WriteEntry();
  }
  OnDisconnected();
  grace_timer_.Stop();
}

std::optional<Result> Recovery::Refusal(const StoreRequest& request) const {
  const auto* const acquire = std::get_if<AcquireOp>(&request.op);
  if (acquire == nullptr && !std::holds_alternative<RenewOp>(request.op)) return std::nullopt;
  const BootTime now = clock_.Now();
  const Standing& standing = registration_.standing();
  if (standing.Counts(now)) return std::nullopt;
  if (acquire != nullptr) {
    const bool too_long = !acquire->replays() && standing.IsTooLong(acquire->lease, now);
    if (acquire->passes_grace() && !too_long) return std::nullopt;
    return InGrace{standing.Remaining(now)};
  }
  // Not shortened instead: the engine times the next renewal by the lease that it asked for.
  if (standing.IsTooLong(std::get<RenewOp>(request.op).lease, now)) {
    return StoreFailure{StoreFailureKind::kRefused, false, kRaisedMaxLease};
  }
  if (standing.IsKnown(now)) return std::nullopt;
  return StoreFailure{StoreFailureKind::kRefused, false,
                      "this daemon was paused, so the replicas may lack its registration"};
}

void Recovery::NoteChange(const StoreRequest& request, BootTime sent, const Result& result) {
  if (const auto* granted = std::get_if<Granted>(&result)) {
    held_until_ = std::max(held_until_, sent + granted->lease_remaining);
  } else if (const auto* renewed = std::get_if<Renewed>(&result)) {
    held_until_ = std::max(held_until_, sent + renewed->lease_remaining);
  }
  // A replica can attach, fall behind and be promoted before the next heartbeat shows it. Only a
  // missed sessionless lease would then be unsafe.
  if (has_replicas_ || IsSessionless(request)) recent_changes_.Note(request, result, sent);
}

void Recovery::OnReclaimed(bool current, absl::Duration unclaimed_for) {
  if (current) recent_changes_.set_restoring(false);
  reclaim_.OnEngineDone(current, clock_.Now() + unclaimed_for);
  ReportReclaimed();
}

void Recovery::OnRepeated(uint64_t id, const Result& result) {
  if (reclaim_.OnRepeated(id, result)) ReportReclaimed();
}

void Recovery::ReportReclaimed() {
  if (const std::optional<BootTime> at = reclaim_.CompleteAt()) {
    registration_.Reclaimed(marker_, *at);
  }
}

void Recovery::EncodeEntry(absl::string_view head, absl::string_view script,
                           RespWriter* out) const {
  out->Begin(2 + kRegistryArgs);
  out->Arg(head);
  out->Arg(script);
  const BootTime now = clock_.Now();
  const Standing& standing = registration_.standing();
  // A daemon that leaves makes the next reset, whatever its number is.
  const int64_t reset = leaves_.has_value() ? 1 : registration_.reset();
  EncodeRegistry(marker_,
                 {.life = registration_.life(),
                  .reclaimed = registration_.HasReclaimed(marker_),
                  .leaves = leaves_,
                  .reset = standing.Counts(now) ? reset : 0,
                  .wants_reset = standing.WantedReset(now)},
                 *parts_.layout, out);
}

Pipeline::Verdict Recovery::OnEntryWritten(const redisReply& reply, BootTime sent) {
  const Outcome outcome = DecodeOutcome(reply, 0);
  if (outcome.kind == Outcome::Kind::kNewIncarnation) {
    NoteGrace(outcome.grace, kDataIsAnother);
    return {nullptr, true};  // opening again writes the entry
  }
  using namespace registry_row;
  if (!HasCells(reply, kShape)) return {};
  parts_.server_clock->Observe(reply.element[kNow]->integer, sent);
  const bool early = reply.element[kEarly]->integer != 0;
  const absl::Duration grace = absl::Milliseconds(reply.element[kGrace]->integer);
  Standing::Entry entry;
  entry.blind = absl::Milliseconds(reply.element[kBlind]->integer);
  entry.replicas = TextsOf(*reply.element[kReplicas]);
  entry.max_lease = absl::Milliseconds(reply.element[kMaxLease]->integer);
  entry.connected = reply.element[kConnected]->integer;
  entry.resets = reply.element[kResets]->integer;
  entry.reset_wanted = reply.element[kResetWanted]->integer;
  NoteEntry(entry, early && grace > absl::ZeroDuration(), sent);
  NoteGrace(grace, "every daemon has reclaimed its locks");
  return {};
}

void Recovery::NoteGrace(absl::Duration remaining, const std::string& why) {
  server_grace_until_ = clock_.Now() + remaining;
  ReportGrace(why);
}

void Recovery::ReportGrace(const std::string& why) {
  const BootTime now = clock_.Now();
  const absl::Duration of_server = server_grace_until_ - now;
  const absl::Duration unknown = registration_.standing().Remaining(now);
  const absl::Duration remaining = std::max(of_server, unknown);
  const bool reported = reported_grace_until_ != BootTime();
  if (remaining <= absl::ZeroDuration()) {
    if (!reported) return;
    reported_grace_until_ = BootTime();
    grace_timer_.Stop();
    host_.Repeat(reclaim_.TakeReleases());
    return host_.OnGraceChanged(absl::ZeroDuration(), why);
  }
  const BootTime until = now + remaining;
  if (reported && absl::AbsDuration(until - reported_grace_until_) < kGraceTolerance) return;
  reported_grace_until_ = until;
  grace_timer_.Start(remaining);
  const char* const own =
      registration_.standing().IsAnnouncing(now) ? kRaisedMaxLease : kMissingReplica;
  host_.OnGraceChanged(remaining, unknown > of_server ? own : why);
}

void Recovery::OnGraceTimer() {
  const absl::Duration left = reported_grace_until_ - clock_.Now();
  if (left > absl::ZeroDuration()) return grace_timer_.Start(left);
  NoteGrace(absl::ZeroDuration(), "the grace period has ended");
}

void Recovery::EndGrace() {
  if (!in_use_) return;
  parts_.connection->Call(
      {"EVAL", parts_.scripts->end_grace_text(), "1", parts_.layout->state_key(), marker_},
      [this](const redisReply* reply) {
        if (IsError(reply)) parts_.log(LogLevel::kWarn, WhyUnfit("EVAL", TextOf(reply)));
      });
  host_.WriteEntry();  // its response carries the remaining grace
}

}  // namespace holdfast::redis
