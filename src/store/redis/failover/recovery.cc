// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/failover/recovery.h"

#include <algorithm>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "src/base/durations.h"

namespace holdfast::redis {
namespace {

constexpr int64_t kWritesPerPause = 4;
// Bounds how long a new daemon waits for this one to reset the replica list.
constexpr absl::Duration kMaxWriteInterval = absl::Seconds(5);
// While clients wait for what this daemon finds out.
constexpr absl::Duration kUrgentInterval = absl::Milliseconds(100);
// While this daemon waits for a reset. Connected replicas have its entry before the first interval
// ends.
constexpr absl::Duration kResetPollInterval = absl::Milliseconds(250);

constexpr char kUnreclaimed[] = "a lock that was not reclaimed may be in use";
constexpr char kRaisedMaxLease[] =
    "this daemon has a greater --max-lease than the others, and waits until they have read it";
constexpr char kMissingReplica[] =
    "a replica that could be promoted does not know this daemon yet; the wait ends sooner only if "
    "that replica or a daemon that ran before responds";

std::string InstanceName(const Recovery::Settings& settings) {
  std::string daemon = settings.daemon_id;
  std::erase_if(daemon, [](char c) { return !absl::ascii_isgraph(static_cast<unsigned char>(c)); });
  return absl::StrFormat("%s/%016x:%d", daemon, settings.instance, Millis(settings.max_lease));
}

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

std::optional<std::string> MaxLeaseWarning(absl::Duration own, absl::Duration greatest,
                                           absl::Duration before) {
  if (greatest == before || greatest < own + absl::Milliseconds(1)) return std::nullopt;
  return absl::StrCat(
      "another daemon on this store has --max-lease=", DurationText(greatest), " and this one has ",
      DurationText(own),
      "; grace periods follow the greater value. Use the same value on all daemons");
}

Recovery::Recovery(const Settings& settings, uint64_t* last_repeat_id)
    : max_lease_(settings.max_lease),
      instance_(InstanceName(settings)),
      no_grace_(settings.no_grace),
      standing_(max_lease_),
      duty_(max_lease_, settings.uses_roster),
      recent_changes_(max_lease_),
      reclaim_(last_repeat_id) {}

Recovery::Effects Recovery::OnTimer(Timer timer, BootTime now) {
  switch (timer) {
    case Timer::kHeartbeat:
      effects_.emplace_back(SetTimer{Timer::kHeartbeat, HeartbeatInterval(), /*aligned=*/true});
      next_write_ = now;
      OnRegistrationTimer(now);
      break;
    case Timer::kRegistration:
      OnRegistrationTimer(now);
      break;
    case Timer::kReplicaWait:
      OnAdmitted(now);
      break;
    case Timer::kGrace:
      if (reported_grace_until_ > now) {
        effects_.emplace_back(SetTimer{Timer::kGrace, reported_grace_until_ - now});
      } else {
        UpdateGrace(absl::ZeroDuration(), "the grace period has ended", now);
      }
  }
  return TakeEffects();
}

// ---- The marker

Recovery::Facts Recovery::FactsForOpen(BootTime now) const {
  return {.instance = instance_,
          .no_grace = no_grace_,
          .last_marker = opened_marker_,
          .since_write = now - written_at_,
          .max_lease = greatest_max_lease_,
          .holds_for = held_until_ - now,
          .reset = reset_};
}

Recovery::Effects Recovery::OnOpened(Opened opened, BootTime now) {
  no_grace_ = false;
  const std::string last_marker = std::exchange(opened_marker_, opened.marker);
  opened.entry.new_opening = last_marker != opened.marker;
  const bool lost_data = opened.entry.new_opening && !last_marker.empty();
  repl_id_ = opened.repl_id;
  if (opened.entry.new_opening) {
    duty_.OnNewMarker(opened.marker, opened.roster,
                      opened.early ? absl::ZeroDuration() : opened.grace, now);
  }
  duty_.OnEntryWritten(opened.roster, opened.entry.resets, opened.sent, now);
  UpdateEntry(opened.entry, opened.early, opened.sent, now);
  if (!duty_.is_member()) effects_.emplace_back(AwaitRoster{});
  // Once the daemon has served, resumes may be waiting for the connection.
  const bool awaits_keepers = marker_.empty() && !duty_.is_member();
  if (ready_ || lost_data || (!standing_.waits_for_replicas() && !awaits_keepers)) {
    BecomeReady(opened, lost_data, now);
  } else {
    // Replicas and keepers usually have the entry in a moment. Waiting avoids reporting a grace
    // period.
    awaiting_replicas_ = std::move(opened);
    effects_.emplace_back(SetTimer{Timer::kReplicaWait, kReplicaWait});
  }
  return TakeEffects();
}

void Recovery::BecomeReady(const Opened& opened, bool lost_data, BootTime now) {
  const bool changed = marker_ != opened.marker || opened.grace > absl::ZeroDuration();
  const bool is_first = std::exchange(marker_, opened.marker).empty();
  ready_ = true;
  effects_.emplace_back(Ready{changed, lost_data, opened.grace, opened.why});
  if (lost_data) {
    recent_changes_.set_restoring(true);
    RecentChanges::ToRepeat recent = recent_changes_.Take(
        opened.early ? opened.sent - opened.age - kClockSkew : BootTime(), now);
    effects_.emplace_back(DataLost{opened.why});
    // A full grace period outlasts whatever the recent changes would restore.
    if (!opened.early && !duty_.may_report()) recent = {};
    effects_.emplace_back(Repeat{reclaim_.Begin(std::move(recent))});
  } else if (is_first) {
    reclaimed_marker_ = marker_;
  }
  UpdateGrace(opened.grace, opened.why, now);
}

Recovery::Effects Recovery::OnDisconnected() {
  ready_ = heartbeat_runs_ = false;
  awaiting_replicas_.reset();
  standing_.OnLeft();
  next_write_ = BootTime::Infinite();
  for (const Timer timer : {Timer::kReplicaWait, Timer::kHeartbeat, Timer::kRegistration}) {
    effects_.emplace_back(SetTimer{timer, std::nullopt});
  }
  return TakeEffects();
}

// ---- The registry

RegistryCall Recovery::Entry(BootTime now) const {
  // A daemon that signs off makes the next reset, whatever its number is.
  const int64_t reset = signs_off_for_.has_value() ? 1 : reset_;
  const bool reclaimed = marker_ == reclaimed_marker_ && now >= unrestored_until_;
  return {.instance = instance_,
          .reclaimed = reclaimed,
          .leaves = signs_off_for_,
          .reset = AdmitsAcquires(now) ? reset : 0,
          .wants_reset = standing_.WantedReset(now),
          .roster = duty_.Next(standing_.Counts(now), reclaimed, now),
          .minimum_hold = duty_.UndeclaredFor(now)};
}

Recovery::Effects Recovery::OnEntryWritten(const Standing::Entry& entry, RosterDuty::Status roster,
                                           absl::Duration grace, bool early, BootTime sent,
                                           BootTime now) {
  if (roster.response.keeps) effects_.emplace_back(ListenAsKeeper{});
  if (std::optional<std::string> why = duty_.ExplainPause(roster, unrestored_until_, now)) {
    effects_.emplace_back(Warn{*std::move(why)});
  }
  if (!roster.response.in_grace) duty_.OnDeclared(sent, now);
  duty_.OnEntryWritten(std::move(roster), entry.resets, sent, now);
  SendExtensions();
  UpdateEntry(entry, early && grace > absl::ZeroDuration(), sent, now);
  UpdateGrace(grace,
              grace > absl::ZeroDuration() ? kUnreclaimed : "every daemon has reclaimed its locks",
              now);
  return TakeEffects();
}

void Recovery::UpdateEntry(const Standing::Entry& entry, bool early, BootTime sent, BootTime now) {
  written_at_ = sent;
  entry_error_.clear();
  const absl::Duration before = std::exchange(greatest_max_lease_, entry.max_lease);
  if (std::optional<std::string> warning = MaxLeaseWarning(max_lease_, entry.max_lease, before)) {
    effects_.emplace_back(Warn{*std::move(warning)});
  }
  has_replicas_ = !entry.replicas.empty() || entry.connected > 0;
  recent_changes_.set_replicated(has_replicas_);
  effects_.emplace_back(ExpectReplicationId{has_replicas_ ? repl_id_ : ""});

  if (entry.new_opening) reset_ = 0;
  if (entry.new_opening || !AdmitsAcquires(sent)) admitted_ = false;
  standing_.OnWritten(entry, sent);
  if (!std::exchange(heartbeat_runs_, true)) {
    effects_.emplace_back(SetTimer{Timer::kHeartbeat, sent + HeartbeatInterval() - now});
  }
  if (early || standing_.WantedReset(now) != 0) {
    next_write_ = std::min(next_write_, sent + (early ? kUrgentInterval : kResetPollInterval));
  }
  // Only a daemon that every listed replica knows may reset the list for another.
  if (entry.reset_wanted > std::max(entry.resets, reset_) && AdmitsAcquires(now)) {
    reset_ = entry.reset_wanted;
    duty_.OnReset(reset_);
    next_write_ = now;
  }
  next_write_ = std::min(next_write_, duty_.NextWrite(now));
  if (standing_.waits_for_replicas()) effects_.emplace_back(ReadReplicas{});
  ScheduleRegistration(now);
}

absl::Duration Recovery::HeartbeatInterval() const {
  return std::min(PauseAfter(max_lease_) / kWritesPerPause, kMaxWriteInterval);
}

Recovery::Effects Recovery::OnReplicas(const ServerInfo& server, BootTime now) {
  standing_.OnReplicas(server, now);
  ScheduleRegistration(now);
  return TakeEffects();
}

Recovery::Effects Recovery::OnRosterRead(RosterDuty::Status roster, BootTime sent, BootTime now) {
  if (duty_.is_member()) return {};
  duty_.OnRead(std::move(roster), sent, now);
  if (duty_.is_member()) ScheduleRegistration(now);
  return TakeEffects();
}

Recovery::Effects Recovery::OnCalled(absl::string_view keeper, BootTime now) {
  if (keeper != instance_ || !ready_) return {};
  duty_.OnCalled();
  next_write_ = now;
  ScheduleRegistration(now);
  return TakeEffects();
}

void Recovery::OnRegistrationTimer(BootTime now) {
  standing_.Settle(now);
  if (!duty_.is_member() && heartbeat_runs_) effects_.emplace_back(AwaitRoster{});
  if (now >= next_write_) {
    next_write_ = BootTime::Infinite();
    if (ready_) effects_.emplace_back(WriteEntry{});
  } else if (standing_.waits_for_replicas()) {
    effects_.emplace_back(ReadReplicas{});
  }
  ScheduleRegistration(now);
}

void Recovery::ScheduleRegistration(BootTime now) {
  if (AdmitsAcquires(now) && !std::exchange(admitted_, true)) {
    OnAdmitted(now);
    if (duty_.wants_seat()) next_write_ = now;
  }
  BootTime next = std::min(next_write_, duty_.NextRead(now));
  if (!standing_.Counts(now))
    next = std::min(next, now + std::min(kUrgentInterval, standing_.Remaining(now)));
  SetTimer timer{Timer::kRegistration, std::nullopt};
  if (!next.is_infinite()) timer.after = std::max(next - now, absl::Milliseconds(1));
  effects_.emplace_back(timer);
}

// Grants are admitted, or a new connection has waited long enough for that.
void Recovery::OnAdmitted(BootTime now) {
  if (const std::optional<Opened> opened = std::exchange(awaiting_replicas_, std::nullopt)) {
    return BecomeReady(*opened, /*lost_data=*/false, now);
  }
  const bool waits = server_grace_until_ > now;
  if (ready_) ReportGrace(waits ? kUnreclaimed : "every replica knows this daemon", now);
}

Recovery::Effects Recovery::SignOff(BootTime now) {
  if (ready_) {
    // In a grace period, the others wait this long. Otherwise rosters list it for this long.
    const BootTime until = server_grace_until_ > now
                               ? held_until_
                               : std::max(duty_.leases().LastEnd(), recent_changes_.LastEnd());
    signs_off_for_ = std::max(until - now, absl::ZeroDuration());
    effects_.emplace_back(WriteEntry{});
  }
  return TakeEffects();
}

// ---- Requests

std::optional<Result> Recovery::Refusal(const StoreRequest& request, BootTime now) const {
  if (const auto* const release = std::get_if<ReleaseOp>(&request.op)) {
    const absl::Duration kept_for = duty_.leases().ProtectedFor(*release, now);
    if (kept_for <= absl::ZeroDuration()) return std::nullopt;
    return Released{.kept_for = kept_for};
  }
  if (AdmitsAcquires(now)) return std::nullopt;
  const auto* const acquire = std::get_if<AcquireOp>(&request.op);
  // A member stands in for the holds of sessions only (session_leases.h).
  if (!duty_.is_member() &&
      (IsSessionless(request) || (acquire != nullptr && !acquire->passes_grace()))) {
    if (acquire == nullptr)
      return StoreFailure{StoreFailureKind::kRefused, false, kUnconfirmedDaemon};
    return InGrace{std::max(duty_.Remaining(now), standing_.Remaining(now))};
  }
  if (acquire != nullptr) {
    const bool too_long = !acquire->replays() && standing_.IsTooLong(acquire->lease, now);
    if (acquire->passes_grace() && !too_long) return std::nullopt;
    if (!entry_error_.empty()) return redis::Refusal(entry_error_, /*maybe_applied=*/false);
    return InGrace{standing_.Remaining(now)};
  }
  // Not shortened instead: the engine times the next renewal by the lease that it asked for.
  if (standing_.IsTooLong(std::get<RenewOp>(request.op).lease, now)) {
    return StoreFailure{StoreFailureKind::kRefused, false, kRaisedMaxLease};
  }
  if (standing_.IsKnown(now)) return std::nullopt;
  if (!entry_error_.empty()) return redis::Refusal(entry_error_, /*maybe_applied=*/false);
  return StoreFailure{StoreFailureKind::kRefused, false,
                      "this daemon was paused, so the replicas may lack its registration"};
}

void Recovery::NoteChange(const StoreRequest& request, BootTime sent, const Result& result) {
  if (const auto* granted = std::get_if<Granted>(&result)) {
    held_until_ = std::max(held_until_, sent + granted->lease_remaining);
  } else if (const auto* renewed = std::get_if<Renewed>(&result)) {
    held_until_ = std::max(held_until_, sent + renewed->lease_remaining);
  }
  duty_.NoteChange(request, result, sent);
  // A replica can attach, fall behind and be promoted before the next heartbeat shows it. Only a
  // missed sessionless lease would then be unsafe.
  if (has_replicas_ || duty_.wants_seat() || IsSessionless(request))
    recent_changes_.Note(request, result, sent);
}

// ---- Reclaiming

Recovery::Effects Recovery::OnReclaimed(bool current, absl::Duration unclaimed_for, BootTime now) {
  if (current) recent_changes_.set_restoring(false);
  SendExtensions();
  reclaim_.OnEngineDone(current, now + unclaimed_for);
  ReportReclaimed(now);
  return TakeEffects();
}

Recovery::Effects Recovery::OnRepeated(uint64_t id, const Result& result, BootTime now) {
  if (reclaim_.OnRepeated(id, result)) ReportReclaimed(now);
  return TakeEffects();
}

void Recovery::SendExtensions() {
  Repeat repeat;
  for (RenewOp& op : duty_.TakeExtensions())
    repeat.requests.push_back({reclaim_.NewId(), std::move(op)});
  if (!repeat.requests.empty()) effects_.emplace_back(std::move(repeat));
}

void Recovery::ReportReclaimed(BootTime now) {
  const std::optional<BootTime> complete_at = reclaim_.CompleteAt();
  if (!complete_at.has_value()) return;
  reclaimed_marker_ = marker_;
  unrestored_until_ = *complete_at;
  next_write_ = std::min(next_write_, *complete_at);
  ScheduleRegistration(now);
}

// ---- The grace period

Recovery::Effects Recovery::OnGrace(absl::Duration remaining, const std::string& why,
                                    BootTime now) {
  UpdateGrace(remaining, why, now);
  return TakeEffects();
}

void Recovery::UpdateGrace(absl::Duration remaining, const std::string& why, BootTime now) {
  if (remaining > absl::ZeroDuration() && !standing_.confirmed().is_infinite()) {
    remaining += kConfirmationTime;
  }
  server_grace_until_ = now + remaining;
  ReportGrace(why, now);
}

// To the engine, this daemon's wait for the replicas is a grace period too.
void Recovery::ReportGrace(const std::string& why, BootTime now) {
  const absl::Duration of_server = server_grace_until_ - now;
  const absl::Duration of_daemon = std::max(standing_.Remaining(now), duty_.Remaining(now));
  const absl::Duration remaining = std::max(of_server, of_daemon);
  const bool reported = reported_grace_until_ != BootTime();
  if (remaining <= absl::ZeroDuration()) {
    if (!reported) return;
    reported_grace_until_ = BootTime();
    effects_.emplace_back(SetTimer{Timer::kGrace, std::nullopt});
    effects_.emplace_back(Repeat{reclaim_.TakeReleases()});
    effects_.emplace_back(GraceChanged{absl::ZeroDuration(), why});
    return;
  }
  const BootTime until = now + remaining;
  if (reported && absl::AbsDuration(until - reported_grace_until_) < kGraceTolerance) return;
  reported_grace_until_ = until;
  effects_.emplace_back(SetTimer{Timer::kGrace, remaining});
  const char* const own = !duty_.is_member()            ? kUnconfirmedDaemon
                          : standing_.IsAnnouncing(now) ? kRaisedMaxLease
                                                        : kMissingReplica;
  effects_.emplace_back(GraceChanged{remaining, of_daemon > of_server ? own : why});
}

}  // namespace holdfast::redis
