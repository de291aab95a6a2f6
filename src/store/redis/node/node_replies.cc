// SPDX-License-Identifier: Apache-2.0
//
// The part of Node that turns the responses to script calls into results.
#include <algorithm>
#include <utility>
#include <vector>

#include "src/base/limits.h"
#include "src/store/redis/failover/recovery.h"
#include "src/store/redis/node/node.h"

namespace holdfast::redis {
namespace {

// The failure, if the request was refused because this is no longer the server to ask.
const StoreFailure* WrongServer(const Result& result) {
  const auto* failure = std::get_if<StoreFailure>(&result);
  return failure != nullptr && failure->kind == StoreFailureKind::kUnreachable ? failure : nullptr;
}

bool IsOutOfMemory(const Result& result) {
  const auto* failure = std::get_if<StoreFailure>(&result);
  return failure != nullptr && failure->kind == StoreFailureKind::kOutOfMemory;
}

bool HasEnteredQueue(const AcquireOp& op, const Result& result) {
  return (std::holds_alternative<Busy>(result) || std::holds_alternative<InGrace>(result)) &&
         op.attempt() != nullptr && Enqueues(op.attempt()->queue);
}

}  // namespace

Pipeline::Verdict Node::OnResponse(std::unique_ptr<Command> command, const redisReply& reply) {
  const ToldTogether together(responder_.listener());
  return host_.OnReply(std::move(command), reply);
}

Pipeline::Verdict Node::Read(std::unique_ptr<Command> command, const redisReply& reply) {
  if (IsError(&reply)) {
    OnError(*command, reply);
    return {};
  }
  switch (command->script) {
    case Script::kApply:
    case Script::kGeneral:
    case Script::kReleaseWhenFull:
    case Script::kAcquireOne:
    case Script::kReleaseOne:
    case Script::kHandoff:
      return OnApplied(std::move(command), reply);
    case Script::kRenew:
      return OnRenewed(std::move(command), reply);
    case Script::kForce:
      return OnForced(std::move(command), reply);
    case Script::kInspect:
      inspector_.OnReply(std::move(command), reply);
      break;
    case Script::kBeat:  // not repeated: the next one comes soon
      return {nullptr, MetNewIncarnation(DecodeOutcome(reply, 1))};
    case Script::kWatch:
      if (const Outcome outcome = DecodeOutcome(reply, 1); MetNewIncarnation(outcome)) {
        return {std::move(command), true};
      } else if (outcome.kind == Outcome::Kind::kDone) {
        feed_.OnAnnounced(*command, IsTrue(*outcome.rows[0]));
      } else if (!command->requests.empty()) {
        responder_.Respond(command->requests[0].id, Unexpected(reply));
      }
      break;
    case Script::kPublish:   // not sent through the pipeline
    case Script::kRegistry:  // the host's
      break;
  }
  return {};
}

void Node::OnLost(std::unique_ptr<Command> command, bool maybe_applied) {
  const bool writes = command->script != Script::kInspect;
  for (const StoreRequest& request : command->requests) {
    responder_.RespondUnreachable(request.id, maybe_applied && writes);
  }
}

void Node::LimitPromise(BootTime sent, Result* result) const {
  if (server_clock_.confirmed() >= sent) return;
  absl::Duration* lease = nullptr;
  if (auto* granted = std::get_if<Granted>(result)) lease = &granted->lease_remaining;
  if (auto* renewed = std::get_if<Renewed>(result)) lease = &renewed->lease_remaining;
  const absl::Duration limit = max_lease_ - (sent - server_clock_.confirmed());
  if (lease == nullptr || *lease <= limit) return;
  *lease = absl::Floor(limit, absl::Milliseconds(1));
  // The engine times the next renewal by the lease that it asked for, and retries a failure sooner.
  if (limit < max_lease_ / 2) {
    *result = StoreFailure{StoreFailureKind::kRefused, true, "the primary may have been replaced"};
  }
}

bool Node::OnInternalResult(uint64_t id, const Result& result) {
  if (id == kFeedRequestId) {
    feed_.OnRead(result);
  } else if (id == kFeedListingId) {
    feed_.OnListed(result);
  } else {
    return host_.OnRepeated(id, result);
  }
  return true;
}

bool Node::MetNewIncarnation(const Outcome& outcome) {
  if (outcome.kind != Outcome::Kind::kNewIncarnation) return false;
  host_.NoteGrace(outcome.grace, kMarkerDiffers);
  return true;
}

void Node::OnError(const Command& command, const redisReply& reply) {
  const std::string message(TextOf(&reply));
  // A request's own error is a row of the response. An error of a known kind precedes all of them.
  const bool unknown = KindOfError(message) == ErrorKind::kOther && !SaysSoBeforeAll(message);
  const StoreFailure failure = Refusal(message, unknown && command.script != Script::kInspect);
  for (const StoreRequest& request : command.requests) responder_.Respond(request.id, failure);
  if (failure.maybe_applied) {  // the script failed half-way, so watchers may have missed events
    publisher_.NoteUnpublished();
    publisher_.ReportGaps();
  }
  if (failure.kind == StoreFailureKind::kUnreachable) connection_.Break(failure.message);
}

// Nothing is granted in a grace period, so acquires have their result. The rest is sent again.
Pipeline::Verdict Node::RetryAfterNewIncarnation(std::unique_ptr<Command> command,
                                                 absl::Duration grace) {
  std::erase_if(command->requests, [&](const StoreRequest& request) {
    const auto* acquire = std::get_if<AcquireOp>(&request.op);
    const bool refused =
        acquire != nullptr && !acquire->is<operation::Reclaim>() && grace > absl::ZeroDuration();
    if (refused) responder_.Respond(request.id, InGrace{grace});
    return refused;
  });
  if (command->requests.empty()) return {nullptr, true};
  return {std::move(command), true};
}

Pipeline::Verdict Node::OnApplied(std::unique_ptr<Command> command, const redisReply& reply) {
  std::vector<StoreRequest>& requests = command->requests;
  const Outcome outcome = DecodeOutcome(reply, requests.size());
  server_clock_.Observe(outcome.now_ms, command->sent);
  if (outcome.kind == Outcome::Kind::kMalformed) {
    for (const StoreRequest& request : requests) responder_.Respond(request.id, Unexpected(reply));
    return {};
  }
  if (MetNewIncarnation(outcome)) {
    return RetryAfterNewIncarnation(std::move(command), outcome.grace);
  }
  publisher_.NoteAudience(outcome.watched);
  batcher_.set_watched(outcome.keys_watched);
  std::unique_ptr<Command> when_full;
  std::string wrong_server;
  for (size_t i = 0; i < requests.size(); ++i) {
    const auto* acquire = std::get_if<AcquireOp>(&requests[i].op);
    const redisReply& row = outcome.Row(i);
    Result result = acquire != nullptr ? DecodeAcquire(row, *acquire) : DecodeRelease(row);
    if (acquire == nullptr && command->script != Script::kReleaseWhenFull &&
        IsOutOfMemory(result)) {
      if (when_full == nullptr) when_full = std::make_unique<Command>(Script::kReleaseWhenFull);
      when_full->requests.push_back(std::move(requests[i]));
      continue;
    }
    if (const auto* grace = std::get_if<InGrace>(&result)) {
      host_.NoteGrace(grace->remaining, "another daemon or an earlier request started it");
    }
    if (const StoreFailure* failure = WrongServer(result)) wrong_server = failure->message;
    if (acquire != nullptr && HasEnteredQueue(*acquire, result))
      heartbeat_.NoteWaiter(command->slot);
    if (acquire != nullptr) batcher_.Learn(acquire->hold.name, result);
    if (acquire != nullptr && outcome.watched)
      publisher_.NoteKey(acquire->hold.name, outcome.keys_watched);
    const auto* release = std::get_if<ReleaseOp>(&requests[i].op);
    if (release != nullptr && release->hold.session.empty()) {
      encoder_.sessionless_records().Forget(release->hold.hold_id);
    }
    host_.NoteChange(requests[i], command->sent, result);
    if (auto* granted = std::get_if<Granted>(&result); granted != nullptr && acquire != nullptr) {
      encoder_.NoteToken(granted->token);
      // A bare number means that the key was free, so its record is probably this one.
      if (row.type == REDIS_REPLY_INTEGER) {
        granted->note = RecordOfGrant(*acquire, outcome.now_ms).Note();
      }
    }
    LimitPromise(command->sent, &result);
    responder_.Respond(requests[i].id, std::move(result));
  }
  if (when_full != nullptr) batcher_.Send(std::move(when_full));
  if (!wrong_server.empty()) connection_.Break(wrong_server);
  return {};
}

Pipeline::Verdict Node::OnRenewed(std::unique_ptr<Command> command, const redisReply& reply) {
  const size_t ops = command->requests.size();
  const RenewOutcome outcome = DecodeRenewOutcome(reply, ops);
  const int64_t now_ms = outcome.call.now_ms;
  server_clock_.Observe(now_ms, command->sent);
  if (MetNewIncarnation(outcome.call)) return {std::move(command), true};
  const bool done = outcome.call.kind == Outcome::Kind::kDone;
  if (done) publisher_.NoteAudience(outcome.call.watched);
  std::string wrong_server;
  for (size_t i = 0; i < ops; ++i) {
    const auto& op = std::get<RenewOp>(command->requests[i].op);
    Result result;
    if (done && !outcome.renewals[i].empty()) {
      result = DecodeRenewal(RowOfRenewal(outcome.renewals[i]));
      const KnownRecord record = DecodeRecord(outcome.renewals[i], result, now_ms);
      if (op.hold.session.empty()) {
        encoder_.sessionless_records().Learn(op.hold.hold_id, record);
      } else if (auto* renewed = std::get_if<Renewed>(&result)) {
        renewed->note = record.Note();
      }
    } else if (const KnownRecord known = done ? encoder_.RecordOf(op) : KnownRecord();
               known.granted != 0) {
      result = RenewedAsKnown(op, outcome.from, now_ms, known);
    } else {
      result = Unexpected(reply);
    }
    if (const StoreFailure* failure = WrongServer(result)) wrong_server = failure->message;
    host_.NoteChange(command->requests[i], command->sent, result);
    if (op.agreed.has_value()) encoder_.NoteToken(op.agreed->token);
    LimitPromise(command->sent, &result);
    responder_.Respond(command->requests[i].id, std::move(result));
  }
  if (!wrong_server.empty()) connection_.Break(wrong_server);
  return {};
}

// A key with many holds takes several calls.
Pipeline::Verdict Node::OnForced(std::unique_ptr<Command> command, const redisReply& reply) {
  if (MetNewIncarnation(DecodeOutcome(reply, 1))) return {std::move(command), true};
  const uint64_t id = command->requests[0].id;
  Result result = DecodeForce(reply, &command->after);
  const auto* part = std::get_if<Forced>(&result);
  if (part == nullptr) {
    responder_.Respond(id, std::move(result));
    return {};
  }
  Forced& whole = command->forced;
  const size_t room = limits::kMaxHoldersInAnswer - whole.holders.size();
  for (size_t i = 0; i < std::min(room, part->holders.size()); ++i) {
    whole.holders.push_back(part->holders[i]);
  }
  whole.holds += part->holds;
  whole.over_in = std::max(whole.over_in, part->over_in);
  if (!command->after.empty() && whole.holds < limits::kMaxHoldsPerKey) {
    batcher_.Send(std::move(command));
  } else {
    responder_.Respond(id, std::move(whole));
  }
  return {};
}

}  // namespace holdfast::redis
