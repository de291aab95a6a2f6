// SPDX-License-Identifier: Apache-2.0
//
// The part of the Redis store that understands what comes back.
#include <algorithm>
#include <utility>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/str_cat.h"
#include "src/base/limits.h"
#include "src/store/redis/node/redis_store_impl.h"

namespace holdfast::redis {
namespace {

// A request that was refused because this is not, or not any more, the server to ask.
bool IsUnfit(const Result& result) {
  const auto* failure = std::get_if<StoreFailure>(&result);
  return failure != nullptr && failure->kind == StoreFailureKind::kUnreachable;
}

}  // namespace

Pipeline::Verdict RedisStore::OnAnswer(std::unique_ptr<Command> command, const redisReply& reply) {
  const ToldTogether together(listener_);
  if (IsError(&reply)) return OnErrorAnswer(std::move(command), reply);
  if (command->script == Script::kInspect) return OnLookAnswer(std::move(command), reply);
  if (command->script == Script::kRenew) return OnRenewAnswer(std::move(command), reply);
  if (command->script == Script::kRegistry) return OnRegistryAnswer(std::move(command), reply);
  if (command->script == Script::kBeat) return OnBeatAnswer(std::move(command), reply);
  if (command->script == Script::kWatch) return OnWatchAnswer(std::move(command), reply);
  if (command->script == Script::kForce) return OnForceAnswer(std::move(command), reply);
  return OnApplyAnswer(std::move(command), reply);
}

Pipeline::Verdict RedisStore::OnBeatAnswer(std::unique_ptr<Command> /*command*/,
                                           const redisReply& reply) {
  const Outcome outcome = DecodeOutcome(reply, 1);
  if (outcome.kind != Outcome::Kind::kNewIncarnation) return {};
  LearnGrace(outcome.grace, kDataIsAnother);
  return {nullptr, true};  // the next one comes soon
}

Pipeline::Verdict RedisStore::OnForceAnswer(std::unique_ptr<Command> command,
                                            const redisReply& reply) {
  const Outcome outcome = DecodeOutcome(reply, 1);
  if (outcome.kind == Outcome::Kind::kNewIncarnation) {
    LearnGrace(outcome.grace, kDataIsAnother);
    return {std::move(command), true};
  }
  const uint64_t id = command->requests[0].id;
  Result result = DecodeForce(reply, &command->after);
  const auto* part = std::get_if<Forced>(&result);
  Forced& whole = command->forced;
  if (part == nullptr) {
    Answer(id, std::move(result));
    return {};
  }
  const size_t room = limits::kMaxHoldersInAnswer - whole.holders.size();
  for (size_t i = 0; i < std::min(room, part->holders.size()); ++i) {
    whole.holders.push_back(part->holders[i]);
  }
  whole.holds += part->holds;
  whole.over_in = std::max(whole.over_in, part->over_in);
  if (!command->after.empty() && whole.holds < limits::kMaxHoldsPerKey) {
    Send(std::move(command));
  } else {
    Answer(id, std::move(whole));
  }
  return {};
}

Pipeline::Verdict RedisStore::OnApplyAnswer(std::unique_ptr<Command> command,
                                            const redisReply& reply) {
  std::vector<StoreRequest>& requests = command->requests;
  const Outcome outcome = DecodeOutcome(reply, requests.size());
  WatchClock(outcome.now_ms, command->sent);
  if (outcome.kind == Outcome::Kind::kMalformed) {
    for (const StoreRequest& request : requests) Answer(request.id, Unexpected(reply));
    return {};
  }
  if (outcome.kind == Outcome::Kind::kNewIncarnation) {
    LearnGrace(outcome.grace, kDataIsAnother);
    // Nothing is granted in grace, so acquires have their answer; the others are still to be done.
    const bool in_grace = outcome.grace > absl::ZeroDuration();
    const auto done = std::remove_if(requests.begin(), requests.end(), [&](StoreRequest& request) {
      const auto* acquire = std::get_if<AcquireOp>(&request.op);
      const bool answered = acquire != nullptr && !acquire->reclaim.has_value() && in_grace;
      if (answered) Answer(request.id, InGrace{outcome.grace});
      return answered;
    });
    requests.erase(done, requests.end());
    if (requests.empty()) return {nullptr, true};
    return {std::move(command), true};
  }
  NoteAudience(outcome.watched);
  std::unique_ptr<Command> when_full;
  std::string unfit;
  for (size_t i = 0; i < requests.size(); ++i) {
    const auto* acquire = std::get_if<AcquireOp>(&requests[i].op);
    const redisReply& row = outcome.Row(i);
    const int64_t token = outcome.alone != nullptr ? command->token : 0;
    Result result = acquire != nullptr ? DecodeAcquire(row, *acquire, token) : DecodeRelease(row);
    const auto* failure = std::get_if<StoreFailure>(&result);
    if (acquire == nullptr && command->script != Script::kGive && failure != nullptr &&
        failure->kind == StoreFailureKind::kOutOfMemory) {
      if (when_full == nullptr) when_full = std::make_unique<Command>(Script::kGive);
      when_full->requests.push_back(std::move(requests[i]));
      continue;
    }
    if (const auto* grace = std::get_if<InGrace>(&result)) {
      LearnGrace(grace->remaining, "the store says so");
    }
    if (IsUnfit(result)) unfit = failure->message;
    if (acquire != nullptr) crowds_.Learn(acquire->hold.name, result);
    if (const auto* release = std::get_if<ReleaseOp>(&requests[i].op)) {
      if (release->hold.session.empty()) records_.Forget(release->hold.hold_id);
    }
    NoteChange(requests[i], command->sent, result);
    if (auto* granted = std::get_if<Granted>(&result)) {
      opening_.NoteToken(granted->token);
      // Nobody had the key: else there is more to say.
      if (row.type == REDIS_REPLY_INTEGER) {
        const int64_t at = outcome.alone != nullptr ? command->granted : outcome.now_ms;
        granted->note = RecordOfGrant(*acquire, at).Note();
      }
    }
    Answer(requests[i].id, std::move(result));
  }
  if (when_full != nullptr) Send(std::move(when_full));
  if (!unfit.empty()) connection_.Break(unfit);
  return {};
}

Pipeline::Verdict RedisStore::OnRenewAnswer(std::unique_ptr<Command> command,
                                            const redisReply& reply) {
  const size_t ops = command->requests.size();
  const RenewOutcome outcome = DecodeRenewOutcome(reply, ops);
  const int64_t now_ms = outcome.call.now_ms;
  WatchClock(now_ms, command->sent);
  if (outcome.call.kind == Outcome::Kind::kNewIncarnation) {
    LearnGrace(outcome.call.grace, kDataIsAnother);
    return {std::move(command), true};
  }
  const bool whole = outcome.call.kind == Outcome::Kind::kDone;
  if (whole) NoteAudience(outcome.call.watched);
  std::string unfit;
  for (size_t i = 0; i < ops; ++i) {
    const auto& op = std::get<RenewOp>(command->requests[i].op);
    Result result;
    if (whole && !outcome.renewals[i].empty()) {
      result = DecodeRenewal(RowOfRenewal(outcome.renewals[i]));
      LearnRecord(op, DecodeRecord(outcome.renewals[i], result, now_ms), &result);
    } else if (const KnownRecord known = whole ? KnownOf(op) : KnownRecord(); known.granted != 0) {
      result = RenewedAsKnown(op, outcome.from, now_ms, known);
    } else {
      result = Unexpected(reply);
    }
    if (IsUnfit(result)) unfit = std::get<StoreFailure>(result).message;
    NoteChange(command->requests[i], command->sent, result);
    if (op.agreed.has_value()) opening_.NoteToken(op.agreed->token);
    Answer(command->requests[i].id, std::move(result));
  }
  if (!unfit.empty()) connection_.Break(unfit);
  return {};
}

KnownRecord RedisStore::KnownOf(const RenewOp& op) const {
  return op.hold.session.empty() ? records_.Find(op.hold.hold_id) : KnownRecord::From(op.note);
}

void RedisStore::LearnRecord(const RenewOp& op, const KnownRecord& record, Result* result) {
  if (op.hold.session.empty()) return records_.Learn(op.hold.hold_id, record);
  if (auto* renewed = std::get_if<Renewed>(result)) renewed->note = record.Note();
}

Pipeline::Verdict RedisStore::OnErrorAnswer(std::unique_ptr<Command> command,
                                            const redisReply& reply) {
  const std::string message(TextOf(&reply));
  // What a request of its own meets is a row of it: an error of known kind comes before all of
  // them.
  const bool unknown = KindOfError(message) == ErrorKind::kOther && !SaysSoBeforeAll(message);
  const bool writes = command->script != Script::kInspect;
  const StoreFailure failure = Refusal(message, unknown && writes);
  const bool unfit = failure.kind == StoreFailureKind::kUnreachable;
  for (const StoreRequest& request : command->requests) Answer(request.id, failure);
  if (failure.maybe_applied) {
    untold_ = true;  // what a script did before it failed
    TellOfGaps();
  }
  if (unfit) connection_.Break(failure.message);
  return {};
}

void RedisStore::OnScanAnswer(StoreRequest request, const redisReply& reply) {
  if (reply.type != REDIS_REPLY_ARRAY || reply.elements != 2) {
    return Answer(request.id, IsError(&reply)
                                  ? Refusal(absl::StrCat("SCAN: ", TextOf(&reply)), false)
                                  : Unexpected(reply));
  }
  const ListOp& op = std::get<ListOp>(request.op);
  auto command = std::make_unique<Command>(Script::kInspect);
  const std::string cursor(TextOf(reply.element[0]));
  if (cursor != "0") command->page.next_cursor = cursor;
  for (size_t i = 0; i < reply.element[1]->elements; ++i) {
    auto name = layout_.ParseLockKey(op.ns, op.prefix, TextOf(reply.element[1]->element[i]));
    if (name.has_value()) command->names.push_back(*std::move(name));
  }
  // One page names a key once; SCAN may do so twice.
  std::sort(command->names.begin(), command->names.end());
  command->names.erase(std::unique(command->names.begin(), command->names.end()),
                       command->names.end());
  if (command->names.empty()) return Answer(request.id, std::move(command->page));
  layout_.SortBySlot(command->names);
  command->requests.push_back(std::move(request));
  Send(std::move(command));
}

Pipeline::Verdict RedisStore::OnLookAnswer(std::unique_ptr<Command> command,
                                           const redisReply& reply) {
  const uint64_t id = command->requests[0].id;
  const size_t looked = reply.type == REDIS_REPLY_ARRAY ? reply.elements : 0;
  if (looked == 0 || looked > command->names.size()) {
    Answer(id, Unexpected(reply));
    return {};
  }
  const bool list = std::holds_alternative<ListOp>(command->requests[0].op);
  if (!list) return OnPartAnswer(std::move(command), *reply.element[0]);
  for (size_t i = 0; i < looked; ++i) {
    LookedAt looked_at = DecodeReport(*reply.element[i], command->names[i]);
    auto* report = std::get_if<KeyReport>(&looked_at);
    const auto* failure = std::get_if<StoreFailure>(&looked_at);
    // What is no lock stands in no listing.
    if (failure != nullptr && failure->kind != StoreFailureKind::kWrongType) {
      Answer(id, Result(*failure));
      return {};
    }
    if (report != nullptr && !report->free()) command->page.keys.push_back(std::move(*report));
  }
  command->names.erase(command->names.begin(),
                       command->names.begin() + static_cast<std::ptrdiff_t>(looked));
  if (command->names.empty()) {
    Answer(id, std::move(command->page));
  } else {
    Send(std::move(command));
  }
  return {};
}

Pipeline::Verdict RedisStore::OnPartAnswer(std::unique_ptr<Command> command,
                                           const redisReply& row) {
  const uint64_t id = command->requests[0].id;
  const bool first = command->after.empty();
  LookedAt looked_at = DecodeReport(row, command->names[0], &command->after);
  auto* report = std::get_if<KeyReport>(&looked_at);
  KeyReport& whole = command->report;
  if (first) {
    if (report == nullptr) {
      Answer(id, std::get<StoreFailure>(looked_at));
      return {};
    }
    whole = std::move(*report);
  } else if (report != nullptr) {
    // Who renewed meanwhile stands further back, and is met again.
    absl::flat_hash_set<std::string> known;
    for (const HolderState& holder : whole.holders) known.insert(holder.hold_id);
    for (HolderState& holder : report->holders) {
      if (known.insert(holder.hold_id).second) whole.holders.push_back(std::move(holder));
    }
  }
  const bool full = whole.holders.size() >= limits::kMaxHoldersInReport;
  if (report == nullptr || command->after.empty() || full) {
    if (full) whole.holders.resize(limits::kMaxHoldersInReport);
    Answer(id, std::move(whole));
  } else {
    Send(std::move(command));
  }
  return {};
}

void RedisStore::OnLost(std::unique_ptr<Command> command, bool maybe_applied) {
  const bool writes = command->script != Script::kInspect;
  for (const StoreRequest& request : command->requests) {
    AnswerUnreachable(request.id, maybe_applied && writes);
  }
}

}  // namespace holdfast::redis
