// SPDX-License-Identifier: Apache-2.0
#include "server/codec/convert.h"

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "src/base/features.h"
#include "src/base/limits.h"
#include "src/base/lock_modes.h"
#include "src/base/names.h"
#include "src/base/status.h"

namespace holdfast::server {
namespace {

constexpr int64_t kMaxSeconds = 315'576'000'000;
constexpr int32_t kMaxNanos = 999'999'999;

absl::Status UnknownEnum(absl::string_view field, int value) {
  return Fail(
      Reason::kInvalidField, field,
      absl::StrCat(field, " has the unknown value ", value, "; use a value from the .proto file"));
}

template <typename Message>
KeyName NameOf(const Message& from, const SharedText& default_ns) {
  return KeyName{NamespaceOr(from.namespace_(), default_ns), from.key()};
}

absl::StatusOr<Mode> FromMessage(v1::Mode mode) {
  if (mode == v1::MODE_UNSPECIFIED) return Mode::kExclusive;
  const LockMode* const known = FindLockMode(mode);  // the contract's numbers are ours
  if (known == nullptr) return UnknownEnum("mode", mode);
  return known->mode;
}

absl::StatusOr<engine::Reentry> FromMessage(v1::Reentry reentry) {
  switch (reentry) {
    case v1::REENTRY_UNSPECIFIED:
    case v1::REENTRY_ALLOW:
      return engine::Reentry::kAllow;
    case v1::REENTRY_REFUSE:
      return engine::Reentry::kRefuse;
    default:
      return UnknownEnum("reentry", reentry);
  }
}

absl::StatusOr<engine::Ordering> FromMessage(v1::Ordering ordering) {
  switch (ordering) {
    case v1::ORDERING_UNSPECIFIED:
      return engine::Ordering::kDefault;
    case v1::ORDERING_FIFO:
      return engine::Ordering::kFifo;
    case v1::ORDERING_BARGING:
      return engine::Ordering::kBarging;
    default:
      return UnknownEnum("ordering", ordering);
  }
}

// Reads the duration fields of one request; the first bad one is kept.
class DurationReader {
 public:
  std::optional<absl::Duration> Optional(bool is_set, const google::protobuf::Duration& duration,
                                         absl::string_view field) {
    auto read = server::FromMessage(is_set, duration, field);
    if (read.ok()) return *read;
    if (status_.ok()) status_ = read.status();
    return std::nullopt;
  }
  absl::Duration OrZero(bool is_set, const google::protobuf::Duration& duration,
                        absl::string_view field) {
    return Optional(is_set, duration, field).value_or(absl::ZeroDuration());
  }
  const absl::Status& status() const { return status_; }

 private:
  absl::Status status_;
};

// For both AcquireRequest and AcquireAllRequest. The caller sets the mode and the limit.
template <typename Request>
absl::Status ReadAcquireFields(const Request& request, engine::AcquireFields& to) {
  const absl::StatusOr<engine::Reentry> reentry = FromMessage(request.reentry());
  if (!reentry.ok()) return reentry.status();
  const absl::StatusOr<engine::Ordering> ordering = FromMessage(request.ordering());
  if (!ordering.ok()) return ordering.status();
  DurationReader durations;
  auto& [mode, limit, min_hold, note] = to.terms();
  to.owner = request.owner();
  to.session_id = request.session_id();
  to.reentry = *reentry;
  to.lease = durations.Optional(request.has_lease(), request.lease(), "lease");
  to.wait = durations.OrZero(request.has_wait(), request.wait(), "wait");
  to.max_hold = durations.Optional(request.has_max_hold(), request.max_hold(), "max_hold");
  min_hold = durations.OrZero(request.has_min_hold(), request.min_hold(), "min_hold");
  to.feed = durations.OrZero(request.has_feed(), request.feed(), "feed");
  to.ordering = *ordering;
  note = request.note();
  to.traceparent = request.traceparent();
  to.command_id = request.command_id();
  return durations.status();
}

// An invalid duration is left in `durations`.
absl::Status ReadKnownHold(const v1::KnownHold& hold, const SharedText& ns,
                           DurationReader& durations, engine::KnownHold& to) {
  const absl::StatusOr<Mode> known_mode = FromMessage(hold.mode());
  if (!known_mode.ok()) return known_mode.status();
  auto& [mode, limit, min_hold, note] = to.terms();
  mode = *known_mode;
  limit = hold.limit();
  to.name = NameOf(hold, ns);
  to.owner = hold.owner();
  to.hold_id = hold.hold_id();
  to.feed = durations.OrZero(hold.has_feed(), hold.feed(), "resume.holds.feed");
  to.lease = durations.Optional(hold.has_lease(), hold.lease(), "resume.holds.lease");
  to.count = hold.count();
  if (!hold.has_valid()) return absl::OkStatus();
  const v1::ValidGrant& valid = hold.valid();
  const std::optional<absl::Duration> max_hold =
      durations.Optional(valid.has_max_hold_remaining(), valid.max_hold_remaining(),
                         "resume.holds.valid.max_hold_remaining");
  min_hold = durations.OrZero(valid.has_min_hold_remaining(), valid.min_hold_remaining(),
                              "resume.holds.valid.min_hold_remaining");
  note = valid.note();
  to.valid = engine::ValidGrant{
      valid.fencing_token(), max_hold.value_or(absl::InfiniteDuration()),
      durations.OrZero(valid.has_held_for(), valid.held_for(), "resume.holds.valid.held_for")};
  return absl::OkStatus();
}

}  // namespace

SharedText NamespaceOr(const std::string& given, const SharedText& ns) {
  if (given.empty()) return ns;
  return given;
}

absl::StatusOr<std::optional<absl::Duration>> FromMessage(
    bool is_set, const google::protobuf::Duration& duration, absl::string_view field) {
  if (!is_set) return std::optional<absl::Duration>();
  const int64_t seconds = duration.seconds();
  const int32_t nanos = duration.nanos();
  const auto invalid = [&](absl::string_view rule) {
    return Fail(Reason::kInvalidField, field, absl::StrCat(field, " ", rule));
  };
  if (nanos > kMaxNanos || nanos < -kMaxNanos) {
    return invalid("must have nanos from -999,999,999 to 999,999,999");
  }
  if ((seconds > 0 && nanos < 0) || (seconds < 0 && nanos > 0)) {
    return invalid("must have seconds and nanos of the same sign");
  }
  if (seconds < 0 || nanos < 0) return invalid("must not be negative");
  if (seconds > kMaxSeconds) return invalid("must be at most 315,576,000,000 s");
  return std::optional<absl::Duration>(absl::Seconds(seconds) + absl::Nanoseconds(nanos));
}

absl::Duration DurationOf(const google::protobuf::Duration& duration) {
  return absl::Seconds(duration.seconds()) + absl::Nanoseconds(duration.nanos());
}

void ToMessage(absl::Duration duration, google::protobuf::Duration& to) {
  const int64_t seconds = absl::ToInt64Seconds(duration);
  to.set_seconds(seconds);
  to.set_nanos(static_cast<int32_t>(absl::ToInt64Nanoseconds(duration - absl::Seconds(seconds))));
}

absl::StatusOr<engine::OpenSession> ToOpenSession(v1::SessionOpen&& open, engine::CommandHead head,
                                                  const SharedText& ns) {
  DurationReader durations;
  engine::OpenSession command{
      .head = std::move(head),
      .client_name = std::move(*open.mutable_client_name()),
      .peer = {},
      .ttl = durations.Optional(open.has_ttl(), open.ttl(), "ttl"),
      .lease = durations.Optional(open.has_lease(), open.lease(), "lease"),
      .reconnect_grace =
          durations.OrZero(open.has_reconnect_grace(), open.reconnect_grace(), "reconnect_grace"),
      .session_id = {},
      .resume = open.has_resume(),
      .known = {},
      .detachable = absl::c_linear_search(open.features(), kDetachFeature),
      .survives_breaks = absl::c_linear_search(open.features(), kResumeFeature),
      .reports_health = absl::c_linear_search(open.features(), kHealthFeature),
      .releases_at_exit = absl::c_linear_search(open.features(), kReleaseAtExitFeature),
  };
  if (command.survives_breaks) command.detachable = true;
  // Such a resume has a grace only for daemons that do not know the feature.
  if (command.detachable && command.resume) command.reconnect_grace = absl::ZeroDuration();
  for (const v1::KnownHold& hold : open.resume().holds()) {
    const absl::Status read = ReadKnownHold(hold, ns, durations, command.known.emplace_back());
    if (!read.ok()) return read;
  }
  if (!durations.status().ok()) return durations.status();
  return command;
}

absl::StatusOr<engine::Acquire> ToAcquire(v1::AcquireRequest&& request, engine::CommandHead head,
                                          const SharedText& ns) {
  const absl::StatusOr<Mode> mode = FromMessage(request.mode());
  if (!mode.ok()) return mode.status();
  engine::Acquire command;
  if (absl::Status read = ReadAcquireFields(request, command); !read.ok()) return read;
  command.head = std::move(head);
  command.name = NameOf(request, ns);
  command.mode = *mode;
  command.limit = request.limit();
  DurationReader durations;
  command.new_owner = request.new_owner();
  command.waited_before =
      durations.OrZero(request.has_waited_before(), request.waited_before(), "waited_before");
  if (!durations.status().ok()) return durations.status();
  return command;
}

absl::StatusOr<engine::AcquireAll> ToAcquireAll(v1::AcquireAllRequest&& request,
                                                engine::CommandHead head, const SharedText& ns) {
  engine::AcquireAll command;
  if (absl::Status read = ReadAcquireFields(request, command); !read.ok()) return read;
  command.head = std::move(head);
  command.ns = NamespaceOr(request.namespace_(), ns);
  for (const v1::KeyAndMode& key : request.keys()) {
    const absl::StatusOr<Mode> mode = FromMessage(key.mode());
    if (!mode.ok()) return mode.status();
    command.keys.push_back(engine::KeyAndMode{key.key(), *mode, key.limit()});
  }
  return command;
}

absl::StatusOr<engine::Renew> ToRenew(v1::RenewRequest&& request, engine::CommandHead head,
                                      const SharedText& ns) {
  DurationReader durations;
  engine::Renew command{
      .head = std::move(head),
      .name = NameOf(request, ns),
      .owner = request.owner(),
      .hold_id = request.hold_id(),
      .lease = durations.Optional(request.has_lease(), request.lease(), "lease"),
      .command_id = request.command_id(),
  };
  if (!durations.status().ok()) return durations.status();
  return command;
}

engine::Release ToRelease(v1::ReleaseRequest&& request, engine::CommandHead head,
                          const SharedText& ns) {
  return engine::Release{
      .head = std::move(head),
      .name = NameOf(request, ns),
      .owner = request.owner(),
      .hold_id = request.hold_id(),
      .command_id = request.command_id(),
      .nested = request.nested(),
      .undo = request.undo(),
      .exit_code =
          request.has_result() ? std::optional(request.result().exit_code()) : std::nullopt,
  };
}

absl::StatusOr<engine::ForceRelease> ToForceRelease(v1::ForceReleaseRequest&& request,
                                                    engine::CommandHead head,
                                                    const SharedText& ns) {
  absl::Status note = CheckText(request.note(), "note", limits::kMaxNoteBytes);
  if (!note.ok()) return note;
  return engine::ForceRelease{
      .head = std::move(head),
      .name = NameOf(request, ns),
      .hold_id = request.hold_id(),
      .immediate = request.immediate(),
      .note = std::move(*request.mutable_note()),
  };
}

}  // namespace holdfast::server
