// SPDX-License-Identifier: Apache-2.0
#include "tests/differential/redis_side.h"

#include <hiredis/hiredis.h>

#include <algorithm>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "src/base/limits.h"

namespace holdfast::testing {

using redis::Script;

namespace {

constexpr char kIncarnation[] = "run:repl";
constexpr char kMarker[] = "run:repl/";

// Sets the time of the list, ends what Redis would have ended by then, and gives the signs of life.
// KEYS: locks, then who is alive. ARGV: seconds, microseconds, daemons.
constexpr char kAdvance[] = R"lua(
redis.call('MSET', '#now:s', ARGV[1], '#now:us', ARGV[2])
local now = ARGV[1] * 1000 + ARGV[2] / 1000
for i = 1, #KEYS - 1 do
  local ends = redis.call('PEXPIRETIME', KEYS[i])
  if ends >= 0 and ends < now then redis.call('DEL', KEYS[i]) end
end
for i = 3, #ARGV do redis.call('HSET', KEYS[#KEYS], ARGV[i], string.format('%d', now)) end
return 1
)lua";

// Precedes each script, and gives it the list's time instead of the server's.
constexpr char kWithListTime[] = R"lua(
local redis = (function()
  local function wrap(run)
    return function(command, key, ...)
      if command == 'TIME' then return run('MGET', '#now:s', '#now:us') end
      if command == 'HGET' and ... == 'calm' and never_calm then return false end
      if command ~= 'PTTL' then return run(command, key, ...) end
      local ends = run('PEXPIRETIME', key)
      return ends < 0 and ends or ends - run('GET', '#now:s') * 1000 - run('GET', '#now:us') / 1000
    end
  end
  return {call = wrap(redis.call), pcall = wrap(redis.pcall)}
end)()
)lua";

redis::ScriptSizes SizesOf(Paths paths) {
  // A list has one call for each request; that a long one is split has a test of its own.
  redis::ScriptSizes sizes{.force_page = 1000};
  if (paths == Paths::kLong) {
    sizes.small_lock_fields = 1'000'000;
  } else {
    sizes.small_lock_holds = paths == Paths::kMixed ? 2 : 0;
    sizes.small_lock_fields = paths == Paths::kMixed ? 12 : 0;
  }
  return sizes;
}

bool IsRenewal(const Step& step) { return std::holds_alternative<RenewOp>(step.requests[0].op); }
bool IsForce(const Step& step) { return std::holds_alternative<ForceOp>(step.requests[0].op); }

}  // namespace

RedisSide::RedisSide(const std::string& socket_path, Paths paths)
    : paths_(paths),
      context_(redisConnectUnix(socket_path.c_str())),
      node_(paths == Paths::kCluster ? "node" : "") {
  redis::ServerInfo server;
  server.major_version = 7;
  scripts_.Build(server, redis::ScriptSet::Scope::kAll, SizesOf(paths));
  for (const Script script : redis::kAllScripts) Load(script);
  Command({"SCRIPT", "LOAD", kAdvance});
  if (const auto reply = Next()) advance_sha_ = reply->str;
}

RedisSide::~RedisSide() { redisFree(context_); }

void RedisSide::Load(Script script) {
  Command({"SCRIPT", "LOAD", ForTest(scripts_.text(script))});
  const auto reply = Next();
  if (reply == nullptr || reply->type != REDIS_REPLY_STRING) {
    trouble_ = reply == nullptr ? "no answer from Redis" : reply->str;
    return;
  }
  shas_[script] = reply->str;
}

std::string RedisSide::ForTest(absl::string_view text) const {
  const size_t body = absl::StartsWith(text, "#!") ? text.find('\n') + 1 : 0;
  return absl::StrCat(text.substr(0, body),
                      "local never_calm = ", paths_ == Paths::kLong ? "true" : "false",
                      kWithListTime, text.substr(body));
}

void RedisSide::Begin(Script script, size_t args) {
  writer_.Begin(2 + args);
  writer_.Arg("EVALSHA");
  writer_.Arg(shas_[script]);
}

void RedisSide::Command(const std::vector<std::string>& args) {
  writer_.Begin(args.size());
  for (const std::string& arg : args) writer_.Arg(arg);
  redisAppendFormattedCommand(context_, writer_.wire().data(), writer_.wire().size());
}

std::shared_ptr<redisReply> RedisSide::Next() {
  void* reply = nullptr;
  if (redisGetReply(context_, &reply) != REDIS_OK || reply == nullptr) {
    trouble_ = "the connection to Redis broke";
    return nullptr;
  }
  return {static_cast<redisReply*>(reply), freeReplyObject};
}

redis::KeyLayout RedisSide::LayoutOf(const std::string& prefix) const {
  if (node_.empty()) return redis::KeyLayout(prefix);
  // A step may have several keys in one call, so a hash tag puts all of them into one slot.
  const redis::KeyLayout layout(absl::StrCat("{list}", prefix), 0, node_);
  return layout.OfSlot(layout.SlotOf(KeysOfLists()[0]));
}

void RedisSide::Send(const std::vector<Step>& list, const std::string& prefix) {
  const redis::KeyLayout layout = LayoutOf(prefix);
  Command({"HSET", layout.state_key(), "inc", kIncarnation, "format", "1", "grace", "0",
           "max_lease", "60000"});
  known_.clear();
  used_.clear();
  for (const Step& step : list) {
    SendStep(step, layout);
    LearnRecords(step);
  }
  for (int done = 0; done == 0;) {
    if (redisBufferWrite(context_, &done) != REDIS_OK) {
      trouble_ = context_->errstr;
      return;
    }
  }
}

std::vector<std::vector<Result>> RedisSide::Receive(const std::vector<Step>& list) {
  std::vector<std::vector<Result>> answers;
  Next();
  for (const Step& step : list) {
    answers.push_back(ReceiveStep(step));
    if (!trouble_.empty()) break;
  }
  return answers;
}

void RedisSide::SendLoss(const Step& step, const redis::KeyLayout& layout) {
  std::vector<std::string> state = {
      "HSET", layout.state_key(), "grace", absl::StrCat(step.grace_ms), "calm", ""};
  std::vector<std::string> lost = {"DEL", "no-key"};
  for (const KeyName& name : KeysOfLists()) {
    if (!step.forgets) break;
    lost.push_back(layout.LockKey(name));
    state.insert(state.end(), {absl::StrCat(redis::state_field::kLedger, lost.back()), "0"});
    lost.push_back(absl::StrReplaceAll(layout.LineKey(name), {{"#line:", "#ends:"}}));
  }
  Command(state);
  Command(lost);
}

void RedisSide::SendStep(const Step& step, const redis::KeyLayout& layout) {
  if (step.grace_ms > 0) SendLoss(step, layout);
  std::vector<std::string> advance = {"EVALSHA", advance_sha_, absl::StrCat(step.looks.size() + 1)};
  for (const KeyName& name : step.looks) advance.push_back(layout.LockKey(name));
  advance.push_back(layout.AliveKey());
  advance.push_back(absl::StrCat(step.unix_ms / 1000));
  advance.push_back(absl::StrCat(step.unix_ms % 1000 * 1000));
  advance.insert(advance.end(), step.beats.begin(), step.beats.end());
  Command(advance);
  SendRequests(step, layout);
  for (const KeyName& name : step.looks) {
    const std::string after;
    Begin(Script::kInspect, redis::LookArgs(1, true));
    redis::EncodeLook({&name, 1}, limits::kMaxHoldersInReport, &after, step.unix_ms, layout,
                      &writer_);
    redisAppendFormattedCommand(context_, writer_.wire().data(), writer_.wire().size());
  }
}

void RedisSide::SendRequests(const Step& step, const redis::KeyLayout& layout) {
  if (IsForce(step)) {
    Begin(Script::kForce, redis::kForceArgs);
    redis::EncodeForce(std::get<ForceOp>(step.requests[0].op), "", kMarker, step.unix_ms, layout,
                       &writer_);
  } else if (IsRenewal(step)) {
    SendRenewals(step, layout);
  } else {
    Begin(redis::ScriptFor(step.requests), redis::ApplyArgs(step.requests.size()));
    redis::EncodeApply(step.requests, kMarker, step.daemon, step.unix_ms, layout, &packer_,
                       &writer_);
  }
  redisAppendFormattedCommand(context_, writer_.wire().data(), writer_.wire().size());
}

void RedisSide::SendRenewals(const Step& step, const redis::KeyLayout& layout) {
  std::vector<redis::Renewal> renewals;
  for (const StoreRequest& request : step.requests) {
    const auto& op = std::get<RenewOp>(request.op);
    const auto known = known_.find(op.hold.hold_id);
    const bool usable = paths_ != Paths::kLong && known != known_.end() &&
                        known->second.Allows(redis::DeadlineOf(op, step.unix_ms)) &&
                        !op.agreed.has_value();
    renewals.push_back({&op, usable ? used_[&op] = known->second : redis::KnownRecord()});
  }
  Begin(Script::kRenew, redis::RenewArgs(renewals.size()));
  redis::EncodeRenew(renewals, step.unix_ms, kMarker, step.unix_ms, layout, &renewal_packers_,
                     &writer_);
}

void RedisSide::LearnRecords(const Step& step) {
  for (size_t i = 0; i < step.requests.size(); ++i) {
    const auto* granted = std::get_if<Granted>(&step.answers[i]);
    const auto* renewed = std::get_if<Renewed>(&step.answers[i]);
    const auto* take = std::get_if<AcquireOp>(&step.requests[i].op);
    if (granted != nullptr && take != nullptr && granted->owner_count == 1) {
      redis::KnownRecord& record = known_[granted->hold_id];
      record = redis::RecordOfGrant(*take, step.unix_ms);
      if (record.granted != 0) continue;
      record.granted = step.unix_ms;
      record.lease = 0;  // the first renewal writes it
      const bool bounded = take->max_hold != absl::InfiniteDuration();
      record.max_hold =
          bounded ? static_cast<uint32_t>(absl::ToInt64Milliseconds(take->max_hold)) : 0;
      record.fields = take->note.empty() ? 4 : 5;
    } else if (renewed != nullptr) {
      const auto& op = std::get<RenewOp>(step.requests[i].op);
      const auto known = known_.find(op.hold.hold_id);
      if (known == known_.end()) continue;
      redis::KnownRecord& record = known->second;
      if (record.Allows(redis::DeadlineOf(op, step.unix_ms))) continue;
      record.lease = static_cast<uint32_t>(
          redis::DeadlineOf({op.hold, op.lease * redis::kLeasesAhead}, step.unix_ms) -
          record.granted);
      if (record.max_hold != 0) record.lease = std::min(record.lease, record.max_hold);
    }
  }
}

std::vector<Result> RedisSide::ReadRenewals(const Step& step, const redisReply& reply) {
  std::vector<Result> answers;
  const redis::RenewOutcome outcome = redis::DecodeRenewOutcome(reply, step.requests.size());
  if (outcome.call.kind != redis::Outcome::Kind::kDone) {
    if (trouble_.empty()) trouble_ = "the call was not carried out";
    return answers;
  }
  for (size_t i = 0; i < step.requests.size(); ++i) {
    const auto& op = std::get<RenewOp>(step.requests[i].op);
    if (!outcome.renewals[i].empty()) {
      answers.push_back(redis::DecodeRenewal(redis::RowOfRenewal(outcome.renewals[i])));
    } else {
      ++known_renewals_;
      answers.emplace_back(
          redis::RenewedAsKnown(op, outcome.from, outcome.call.now_ms, used_.at(&op)));
    }
  }
  return answers;
}

std::vector<Result> RedisSide::ReceiveStep(const Step& step) {
  std::vector<Result> answers;
  for (int i = 0; step.grace_ms > 0 && i < 2; ++i) Next();
  Next();
  const auto reply = Next();
  if (reply == nullptr) return answers;
  if (reply->type == REDIS_REPLY_ERROR) trouble_ = reply->str;
  const size_t n = step.requests.size();
  if (IsForce(step)) {
    answers.push_back(redis::DecodeForce(*reply));
  } else if (IsRenewal(step)) {
    answers = ReadRenewals(step, *reply);
  } else {
    const redis::Outcome outcome = redis::DecodeOutcome(*reply, n);
    if (outcome.alone != nullptr) ++(n == 1 ? ordinary_[step.requests[0].op.index()] : handoffs_);
    if (outcome.kind != redis::Outcome::Kind::kDone && trouble_.empty()) {
      trouble_ = "the call was not carried out";
    }
    for (size_t i = 0; i < n && trouble_.empty(); ++i) {
      const auto* acquire = std::get_if<AcquireOp>(&step.requests[i].op);
      answers.push_back(acquire != nullptr ? redis::DecodeAcquire(outcome.Row(i), *acquire)
                                           : redis::DecodeRelease(outcome.Row(i)));
    }
  }
  for (const KeyName& name : step.looks) {
    const auto look = Next();
    if (look == nullptr || look->type != REDIS_REPLY_ARRAY || look->elements != 1) {
      trouble_ = absl::StrCat("a look failed: ", look == nullptr ? "" : look->str);
      return answers;
    }
    std::visit([&](auto&& seen) { answers.emplace_back(seen); },
               redis::DecodeReport(*look->element[0], name));
  }
  return answers;
}

}  // namespace holdfast::testing
