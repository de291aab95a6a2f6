// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/cluster/shard_registry.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "src/store/redis/cluster/slot_map.h"
#include "src/store/redis/net/unreachable.h"
#include "src/store/redis/node/node.h"
#include "src/store/redis/protocol/answer_shape.h"

namespace holdfast::redis {
namespace {

constexpr absl::Duration kShardPollInterval = absl::Milliseconds(50);
constexpr absl::Duration kMaxReconnectPause = absl::Milliseconds(500);

}  // namespace

ShardRegistry::ShardRegistry(const RedisStoreOptions& options, const RedisUrl& url, int anchor,
                             uint64_t* last_repeat_id, uv_loop_t* loop, Owner* owner)
    : owner_(*owner),
      clock_(*options.clock),
      max_lease_(options.max_lease),
      log_(LogOf(options, url)),
      layout_(KeyLayout(options.prefix).OfShard(anchor)),
      scripts_(options.max_lease),
      connection_(ConnectionTo(options, url), loop, clock_, this),
      handshake_(&connection_, &scripts_, ScriptSet::Scope::kRegistry, log_),
      server_clock_(clock_, log_),
      pipeline_(&connection_, &scripts_, layout_, clock_, this),
      recovery_(options.max_lease, options.no_grace, options.random(), last_repeat_id),
      driver_({recovery_, connection_, handshake_, layout_, scripts_, server_clock_, clock_, log_},
              loop, [this](Recovery::Effect& effect) { Apply(effect); }),
      check_timer_(loop, [this] { Check(); }),
      admission_timer_(loop, [this] { OnAdmissionTimer(); }),
      trusted_(options.no_grace) {}

Connection::Options ShardRegistry::ConnectionTo(const RedisStoreOptions& options,
                                                const RedisUrl& url) {
  Connection::Options out = ConnectionOptions(options, url.At(url.seeds[0]));
  out.max_pause = kMaxReconnectPause;
  out.find = [this](size_t /*turn*/, Connection::Found found) {
    if (primary_.has_value()) return found(*primary_);
    awaiting_primary_ = std::move(found);
  };
  return out;
}

void ShardRegistry::Stop() {
  driver_.Stop();
  check_timer_.Stop();
  admission_timer_.Stop();
  connection_.Stop();
  pipeline_.Reset();
}

void ShardRegistry::SetSlots(std::string digest, std::optional<BootTime> previous_map) {
  mapped_at_ = clock_.Now();
  if (digest == digest_) return;
  digest_ = std::move(digest);
  // What is granted until then expires before check_shard.lua trusts the registry again.
  if (previous_map.has_value()) {
    resharded_until_ = *previous_map + max_lease_ + PauseAfter(max_lease_);
  }
  complete_at_.reset();
  if (!check_timer_.active()) check_timer_.Start(kShardPollInterval);
}

void ShardRegistry::SetPrimary(std::optional<RedisUrl> primary) {
  const bool had_one = std::exchange(primary_, std::move(primary)).has_value();
  complete_at_.reset();
  anchor_moves_until_ = BootTime();  // a failover also redirects
  if (had_one) connection_.Break("the shard's primary has changed");
  if (primary_.has_value() && awaiting_primary_) std::exchange(awaiting_primary_, {})(*primary_);
}

// ---- The connection

void ShardRegistry::OnConnected() {
  if (!primary_.has_value()) return connection_.Break("the shard has no primary");
  handshake_.Begin([this] { Open([] {}); });
}

void ShardRegistry::AskWho() {
  complete_at_.reset();
  handshake_.Repeat([this] {
    Open([this] {
      if (recovery_.ready()) pipeline_.Resume();
    });
  });
}

void ShardRegistry::Open(const std::function<void()>& done) {
  driver_.Open({}, [this, done](const redisReply& reply) {
    if (IsError(&reply)) OnError(reply);
    done();
  });
}

void ShardRegistry::Apply(Recovery::Effect& effect) {
  if (std::holds_alternative<Recovery::WriteEntry>(effect)) {
    WriteEntry();
  } else if (const auto* ready = std::get_if<Recovery::Ready>(&effect)) {
    OnReady(*ready);
  } else if (const auto* lost = std::get_if<Recovery::DataLost>(&effect)) {
    // Slots notice their own losses. The engine is asked here only so that it reports back.
    loss_ = owner_.OnShardLostData(lost->why);
  } else if (auto* repeat = std::get_if<Recovery::Repeat>(&effect)) {
    owner_.Repeat(std::move(repeat->requests));
  } else if (const auto* grace = std::get_if<Recovery::GraceChanged>(&effect)) {
    if (grace->remaining <= absl::ZeroDuration()) Check();
  }
}

void ShardRegistry::OnReady(const Recovery::Ready& ready) {
  connection_.Healthy();
  if (ready.lost_data) {
    log_(LogLevel::kInfo,
         absl::StrCat("the shard at ", connection_.server().Describe(), ": ", ready.why));
  }
  Check();
}

void ShardRegistry::OnDisconnected(const std::string& why) {
  why_down_ = primary_.has_value() ? why : "the shard has no primary";
  complete_at_.reset();
  driver_.Apply(recovery_.OnDisconnected());
  pipeline_.Reset();
  NoteTried();
}

void ShardRegistry::NoteTried() {
  if (!std::exchange(tried_, true)) owner_.OnShardTried();
}

void ShardRegistry::OnError(const redisReply& reply) {
  complete_at_.reset();
  const SlotTrouble::Kind trouble = ReadSlotTrouble(TextOf(&reply)).kind;
  if (trouble == SlotTrouble::Kind::kMoving || trouble == SlotTrouble::Kind::kElsewhere) {
    anchor_moves_until_ = clock_.Now() + PauseAfter(max_lease_);
    owner_.OnDoubt();
  }
}

// ---- The registry entry

void ShardRegistry::WriteEntry() {
  // With a stale map this may no longer be the anchor that other daemons use.
  if (clock_.Now() - mapped_at_ > std::max(max_lease_, PauseAfter(max_lease_))) return;
  pipeline_.Send(std::make_unique<Command>(Script::kRegistry));
  Check();
}

void ShardRegistry::Encode(const Command& /*command*/, absl::string_view head,
                           absl::string_view script, RespWriter* out) {
  driver_.EncodeEntry(head, script, out);
}

Pipeline::Verdict ShardRegistry::OnAnswer(std::unique_ptr<Command> command,
                                          const redisReply& reply) {
  if (!IsError(&reply)) return driver_.OnEntryWritten(reply, command->sent);
  OnError(reply);
  return {};
}

void ShardRegistry::OnReclaimed(const ReclaimedOp& op) {
  if (loss_ == 0) return;
  driver_.Apply(recovery_.OnReclaimed(op.forgets >= loss_, op.unclaimed_for, clock_.Now()));
}

std::optional<Result> ShardRegistry::Refusal(const StoreRequest& request) {
  if (!Recovery::MayRefuse(request)) return std::nullopt;
  std::optional<Result> refusal = recovery_.Refusal(request, clock_.Now());
  if (!refusal.has_value()) return std::nullopt;
  if (clock_.Now() < std::max(resharded_until_, anchor_moves_until_)) return std::nullopt;
  if (!recovery_.ready()) {
    return StoreFailure{
        StoreFailureKind::kRefused, false,
        absl::StrCat("this daemon is not registered with the key's shard: ", why_down_)};
  }
  if (!admission_timer_.active()) admission_timer_.Start(kShardPollInterval);
  return refusal;
}

void ShardRegistry::OnAdmissionTimer() {
  if (recovery_.AdmitsAcquires(clock_.Now())) return owner_.OnShardAdmits(*this);
  admission_timer_.Start(kShardPollInterval);
}

// ---- Completeness

void ShardRegistry::CheckSoon() {
  if (complete_at_.has_value() && !check_timer_.active()) check_timer_.Start(kShardPollInterval);
}

void ShardRegistry::Distrust() {
  complete_at_.reset();
  distrusted_ = true;
  distrusted_at_ = clock_.Now();
  Check();
}

void ShardRegistry::EndGrace() {
  if (!recovery_.ready()) return;
  trusted_ = true;
  driver_.EndGrace();
  trusted_ = false;
}

void ShardRegistry::Check() {
  if (!recovery_.ready()) return;
  static_assert(call_arg::kMarker == 1 && shard_arg::kSlots == 2 && shard_arg::kTrusted == 3);
  const std::string digest = std::exchange(distrusted_, false) ? "" : digest_;
  const std::string trusted(std::exchange(trusted_, false) ? kYes : "");
  const auto on_reply = [this, digest, sent = clock_.Now()](const redisReply* reply) {
    if (reply != nullptr) OnChecked(*reply, digest, sent);
  };
  const std::string& script = scripts_.check_shard_text();
  const std::string& key = layout_.state_key();
  // A call that tells the server something new must keep its place even after SCRIPT FLUSH.
  if (std::exchange(checked_digest_, digest) != digest || digest.empty() || !trusted.empty()) {
    connection_.Call({"EVAL", script, "1", key, recovery_.marker(), digest, trusted}, on_reply);
  } else {
    connection_.CallScript(script, {"1", key, recovery_.marker(), digest, trusted}, on_reply);
  }
  connection_.Flush();
}

void ShardRegistry::OnChecked(const redisReply& reply, const std::string& digest, BootTime sent) {
  complete_at_.reset();
  if (HasCells(reply, shard_row::kShape)) {
    server_clock_.Observe(reply.element[shard_row::kNow]->integer, sent);
    if (reply.element[shard_row::kComplete]->integer != 0 && digest == digest_ &&
        sent > distrusted_at_) {
      complete_at_ = sent;
      owner_.OnShardComplete(*this);
    }
  } else {
    OnError(reply);
  }
  NoteTried();
}

}  // namespace holdfast::redis
