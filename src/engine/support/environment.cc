// SPDX-License-Identifier: Apache-2.0
#include "src/engine/support/environment.h"

#include <algorithm>
#include <charconv>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "src/base/durations.h"
#include "src/base/status.h"
#include "src/engine/api/errors.h"

namespace holdfast::engine {
namespace {

constexpr absl::Duration kGraceTolerance = absl::Milliseconds(100);
constexpr absl::Duration kGraceReportDelay = absl::Seconds(1);
constexpr absl::string_view kOwnOpLetter = "e";

}  // namespace

Environment::Environment(EngineOptions options_in, IdSource* ids_in)
    : options(std::move(options_in)),
      ids(ids_in),
      daemon(options.daemon_id.empty() ? NewDaemonId(*ids_in) : options.daemon_id),
      op_prefix_(absl::StrCat(kOwnOpLetter, daemon)) {}

SharedText Environment::NewOpId() {
  // Short, so that the first 16 million fit into a SharedText without an allocation. The op ids of
  // commands begin with other letters.
  char id[32];
  char* const digits = id + op_prefix_.copy(id, sizeof id - 16);
  const char* const end = std::to_chars(digits, digits + 16, ++last_op_, 16).ptr;
  return absl::string_view(id, static_cast<size_t>(end - id));
}

SharedText Environment::OpIdOf(absl::string_view letter, absl::string_view command_id) {
  if (command_id.empty()) return NewOpId();
  return absl::StrCat(letter, command_id);
}

bool Environment::IsOpOfCommand(absl::string_view op_id) {
  return !absl::StartsWith(op_id, kOwnOpLetter);
}

absl::Status Environment::StoreUnreachable() const { return StatusOf(store_down, ""); }

absl::Status Environment::InGrace() const {
  const absl::Duration remaining = std::max(grace_until - now, absl::ZeroDuration());
  return FailRetryable(
      Reason::kGracePeriod,
      absl::StrCat(
          "the store is in its grace period for another ",
          DurationText(absl::Ceil(remaining, absl::Seconds(1))),
          ": it is new, has restarted or has lost data, and grants nothing until all "
          "earlier locks are reclaimed or have expired. If no lock is held yet, as on a new "
          "store, `holdfast end-grace` ends it now. A daemon that has just started may instead be "
          "waiting for other daemons or a replica; its log says so"),
      remaining);
}

absl::Status Environment::Draining() {
  return Fail(Reason::kDraining, "", "the daemon is shutting down and grants no new locks");
}

void Environment::NoteGrace(absl::Duration remaining) {
  // A period may seem to be over and then go on: the store's estimate of the end varies, its
  // reports arrive late, and a cluster's shards end it one by one.
  const bool was_over = !in_grace_ || now > grace_until + kGraceTolerance;
  const bool goes_on = now <= grace_until + kGraceReportDelay &&
                       now + remaining <= expected_grace_end_ + kGraceReportDelay;
  in_grace_ = remaining > absl::ZeroDuration();
  if (in_grace_) expected_grace_end_ = now + remaining;
  if (in_grace_ && was_over && !goes_on) {
    ++telemetry.store.grace_periods;
    RecordStoreEvent(HistoryEvent::Kind::kGracePeriod,
                     DurationText(absl::Ceil(remaining, absl::Seconds(1))));
  }
  grace_until = now + remaining;
  if (!in_grace_) grace_ended_at_ = now;
}

absl::Duration Environment::NoteGraceResponse(absl::Duration remaining, BootTime sent) {
  if (sent <= grace_ended_at_) return absl::ZeroDuration();
  NoteGrace(remaining);
  return remaining;
}

void Environment::RecordStoreEvent(HistoryEvent::Kind kind, absl::string_view detail) {
  telemetry.history.store.Next() = {.kind = kind, .at = now, .note = detail};
}

}  // namespace holdfast::engine
