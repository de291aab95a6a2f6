// SPDX-License-Identifier: Apache-2.0
//
// The part of the Redis store that keeps its daemon in the data's registry, so that a grace period
// after a failover may end as soon as every daemon has reclaimed what it holds (standing.h).
#include <algorithm>
#include <limits>
#include <utility>

#include "src/base/durations.h"
#include "src/store/redis/node/redis_store_impl.h"
#include "src/store/redis/protocol/answer_shape.h"

namespace holdfast::redis {

void RedisStore::WriteEntry() {
  if (!up_) return;
  SendBatch();
  pipeline_.Send(std::make_unique<Command>(Script::kRegistry));
  connection_.Flush();
}

void RedisStore::OnStanding() {
  if (opened_.has_value()) return GoOn(*std::exchange(opened_, std::nullopt));
  if (up_) TellGrace("every replica knows this daemon");
}

Pipeline::Verdict RedisStore::OnRegistryAnswer(std::unique_ptr<Command> command,
                                               const redisReply& reply) {
  const Outcome outcome = DecodeOutcome(reply, 0);
  if (outcome.kind == Outcome::Kind::kNewIncarnation) {
    LearnGrace(outcome.grace, kDataIsAnother);
    return {nullptr, true};  // the answer to that question writes the entry
  }
  using namespace registry_row;
  if (!HasCells(reply, kShape)) return {};
  WatchClock(reply.element[kNow]->integer, command->sent);
  const bool early = reply.element[kEarly]->integer != 0;
  const absl::Duration grace = absl::Milliseconds(reply.element[kGrace]->integer);
  Standing::Entry entry;
  entry.blind = absl::Milliseconds(reply.element[kBlind]->integer);
  entry.replicas = TextsOf(*reply.element[kReplicas]);
  entry.max_lease = absl::Milliseconds(reply.element[kMaxLease]->integer);
  NoteMaxLease(entry.max_lease);
  has_replicas_ = !entry.replicas.empty();
  acknowledgements_.ExpectSame(has_replicas_ ? repl_id_ : "");
  registration_.OnWritten(entry, early && grace > absl::ZeroDuration(), command->sent);
  LearnGrace(grace, "every daemon has reclaimed what it held");
  return {};
}

void RedisStore::NoteMaxLease(absl::Duration greatest) {
  opening_.NoteMaxLease(greatest);
  const bool is_news = std::exchange(greatest_max_lease_, greatest) != greatest;
  if (!is_news || greatest < options_.max_lease + absl::Milliseconds(1)) return;
  Log(LogLevel::kWarn,
      absl::StrCat("another daemon on this store has --max-lease=", DurationText(greatest),
                   " and this one has ", DurationText(options_.max_lease),
                   "; grace periods follow the greater value. Use the same value on all daemons"));
}

void RedisStore::NoteChange(const StoreRequest& request, BootTime sent, const Result& result) {
  if (const auto* granted = std::get_if<Granted>(&result)) {
    held_until_ = std::max(held_until_, sent + granted->lease_remaining);
  } else if (const auto* renewed = std::get_if<Renewed>(&result)) {
    held_until_ = std::max(held_until_, sent + renewed->lease_remaining);
  }
  if (has_replicas_) recent_changes_.Note(request, result, sent);
}

void RedisStore::Forget(const Opening::Outcome& opened) {
  ++forgets_;
  has_reclaimed_ = false;
  repeating_ = 0;
  acknowledgements_.Fail({StoreFailureKind::kRefused, true, "the server's data was lost"});
  WatchNewData();
  Emit({StoreEvent::Kind::kForgot, {}, {}, opened.why});
  RecentChanges::ToRepeat recent = recent_changes_.Take(opened.dated, clock_.Now());
  released_.clear();
  relied_until_.clear();
  if (!opened.early) return;
  rest_ends_ = std::max(rest_ends_, recent.others_until);
  repeating_ = recent.changes.size();
  for (RecentChanges::Change& change : recent.changes) {
    const uint64_t id = kRepeated + relied_until_.size();
    relied_until_.push_back(change.relies_until);
    if (const auto* release = std::get_if<ReleaseOp>(&change.op)) released_.push_back(*release);
    Dispatch({id, std::move(change.op)});
  }
  SendBatch();
  connection_.Flush();
}

void RedisStore::OnRepeated(uint64_t id, const Result& result) {
  if (id - kRepeated >= relied_until_.size()) return;  // of an earlier loss, or only to be sure
  // Where it could not be done, whoever relies on it is waited for.
  const bool done =
      !std::holds_alternative<StoreFailure>(result) && !std::holds_alternative<HoldGone>(result);
  if (!done) rest_ends_ = std::max(rest_ends_, relied_until_[id - kRepeated]);
  if (repeating_ > 0 && --repeating_ == 0) SayReclaimed();
}

// Another daemon may have put back meanwhile what it had granted, and not heard of the release.
void RedisStore::ReleaseOnceMore() {
  for (ReleaseOp& release : std::exchange(released_, {})) {
    Dispatch({std::numeric_limits<uint64_t>::max(), std::move(release)});
  }
  SendBatch();
  connection_.Flush();
}

void RedisStore::NoteReclaimed(const ReclaimedOp& op) {
  if (!has_registry()) return;
  has_reclaimed_ = op.forgets == forgets_;
  rest_ends_ = std::max(rest_ends_, clock_.Now() + op.unclaimed_for);
  SayReclaimed();
}

void RedisStore::SayReclaimed() {
  if (has_reclaimed_ && repeating_ == 0) registration_.Reclaimed(marker_, rest_ends_);
}

// Where a replica whose data counts as fresh does not know this daemon, nothing may be granted yet.
bool RedisStore::IsRefusedForNow(const StoreRequest& request) {
  const auto* const acquire = std::get_if<AcquireOp>(&request.op);
  const bool renews = std::holds_alternative<RenewOp>(request.op);
  if (!has_registry() || (acquire == nullptr && !renews)) return false;
  const BootTime now = clock_.Now();
  const Standing& standing = registration_.standing();
  if (acquire != nullptr) {
    if (standing.Counts(now) || acquire->reclaim.has_value() || acquire->vouched) return false;
    Answer(request.id, InGrace{standing.Remaining(now)});
    return true;
  }
  if (standing.Counts(now) || standing.IsKnown(now)) return false;
  Answer(request.id, StoreFailure{StoreFailureKind::kRefused, false,
                                  "the daemon has paused, and its replicas may not know it"});
  return true;
}

void RedisStore::SignOff() {
  if (!up_ || !has_registry()) return;
  leaves_ = std::max(held_until_ - clock_.Now(), absl::ZeroDuration());
  WriteEntry();
}

}  // namespace holdfast::redis
