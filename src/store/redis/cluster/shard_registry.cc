// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/cluster/shard_registry.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "src/store/redis/cluster/cluster_store.h"
#include "src/store/redis/protocol/answer_shape.h"

namespace holdfast::redis {
namespace {

constexpr absl::Duration kShardPollInterval = absl::Milliseconds(50);
constexpr absl::Duration kMaxReconnectPause = absl::Milliseconds(500);
constexpr char kNoPrimary[] = "the shard has no primary";

}  // namespace

ShardRegistry::ShardRegistry(const RedisStoreOptions& options, const RedisUrl& url, int anchor,
                             bool no_grace, uint64_t* last_repeat_id, uv_loop_t* loop,
                             ClusterStore* cluster)
    : Shard({options.max_lease, no_grace, options.uses_roster, options.daemon_id, options.random()},
            last_repeat_id),
      cluster_(*cluster),
      clock_(*options.clock),
      log_(LogOf(options, url)),
      layout_(KeyLayout(options.prefix).OfShard(anchor)),
      scripts_(options.max_lease),
      connection_(OptionsOf(options, url), loop, clock_, this),
      handshake_(&connection_, &scripts_, ScriptSet::Scope::kRegistry, log_),
      server_clock_(clock_, options.max_lease, log_),
      pipeline_(&connection_, &scripts_, layout_, clock_, this),
      driver_({recovery, connection_, handshake_, layout_, scripts_, server_clock_, clock_, log_,
               [this](int64_t token) { return cluster_.recovery().NoteToken(token); }},
              loop, [this](Recovery::Effect& effect) { Apply(effect); }),
      check_timer_(loop, [this] { CheckNow(); }),
      admission_timer_(loop, [this] { OnAdmissionTimer(); }) {}

Connection::Options ShardRegistry::OptionsOf(const RedisStoreOptions& options,
                                             const RedisUrl& url) {
  Connection::Options out = ConnectionOptions(options, url.At(url.seeds[0]));
  out.max_pause = kMaxReconnectPause;
  out.find = [this](size_t /*turn*/, Connection::Found found) {
    if (server_.has_value()) return found(*server_);
    awaiting_server_ = std::move(found);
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

// ---- The connection

void ShardRegistry::ConnectTo(std::optional<RedisUrl> server) {
  if (std::exchange(server_, std::move(server)).has_value()) {
    connection_.Break("the shard's primary has changed");
  }
  if (server_.has_value() && awaiting_server_) std::exchange(awaiting_server_, {})(*server_);
}

void ShardRegistry::OnConnected() {
  if (!server_.has_value()) return connection_.Break(kNoPrimary);
  handshake_.Begin([this] { OpenMarker([] {}); });
}

void ShardRegistry::Reidentify() {
  DropProof();
  handshake_.Repeat([this] {
    OpenMarker([this] {
      if (recovery.ready()) pipeline_.Resume();
    });
  });
}

void ShardRegistry::OpenMarker(const std::function<void()>& done) {
  CopyNodeFacts();
  if (!cluster_.recovery().SkipsGrace(clock_.Now())) ClearNoGrace();
  driver_.Open({}, [this, done](const redisReply& reply) {
    if (IsError(&reply)) OnError(reply);
    done();
  });
}

void ShardRegistry::OnDisconnected(const std::string& why) {
  why_down_ = server_.has_value() ? why : kNoPrimary;
  DropProof();
  driver_.Apply(recovery.OnDisconnected());
  pipeline_.Reset();
  NoteTried();
}

void ShardRegistry::NoteTried() {
  if (!std::exchange(was_tried, true)) cluster_.ReportUpIfReady();
}

void ShardRegistry::OnError(const redisReply& reply) {
  DropProof();
  const SlotTrouble::Kind trouble = ReadSlotTrouble(TextOf(&reply)).kind;
  if (trouble == SlotTrouble::Kind::kMoving || trouble == SlotTrouble::Kind::kElsewhere) {
    OnAnchorMoving(clock_.Now());
    cluster_.RefreshMapSoon();
  }
}

// ---- The registry entry

void ShardRegistry::Apply(Recovery::Effect& effect) {
  if (std::holds_alternative<Recovery::WriteEntry>(effect)) {
    if (!MayWriteEntry(clock_.Now())) return;
    pipeline_.Send(std::make_unique<Command>(Script::kRegistry));
    CheckNow();
  } else if (std::holds_alternative<Recovery::ListenAsKeeper>(effect)) {
    ListenAsKeeper();
  } else if (const auto* ready = std::get_if<Recovery::Ready>(&effect)) {
    connection_.Healthy();
    if (ready->lost_data) {
      log_(LogLevel::kInfo,
           absl::StrCat("the shard at ", connection_.server().Describe(), ": ", ready->why));
    }
    CheckNow();
  } else if (const auto* lost = std::get_if<Recovery::DataLost>(&effect)) {
    cluster_.Apply(cluster_.recovery().OnShardLostData(*this, lost->why));
  } else if (auto* repeat = std::get_if<Recovery::Repeat>(&effect)) {
    cluster_.Repeat(std::move(repeat->requests));
  } else if (const auto* grace = std::get_if<Recovery::GraceChanged>(&effect)) {
    if (grace->remaining <= absl::ZeroDuration()) CheckNow();
  }
}

void ShardRegistry::CopyNodeFacts() {
  if (!routed()) return;
  server_clock_.set_confirmed(ClusterNode::Of(*primary).confirmed());
  recovery.duty().set_confirmed(server_clock_.confirmed());
  // They declare no minimum holds.
  if (ClusterNode::Of(*primary).has_older_daemons()) recovery.duty().Distrust(clock_.Now());
}

void ShardRegistry::ListenAsKeeper() {
  if (!routed()) return;
  // The subscription can outlast this shard.
  const auto on_call = [&cluster = cluster_, &clock = clock_](absl::string_view keeper) {
    for (const auto& [anchor, shard] : cluster.topology().shards) {
      Of(*shard).driver_.Apply(shard->recovery.OnCalled(keeper, clock.Now()));
    }
  };
  if (!ClusterNode::Of(*primary).subscriber().Listen(layout_.state_key(), on_call))
    recovery.duty().OnDeaf();
}

Pipeline::Verdict ShardRegistry::OnResponse(std::unique_ptr<Command> command,
                                            const redisReply& reply) {
  CopyNodeFacts();
  if (!IsError(&reply)) return driver_.OnEntryWritten(reply, command->sent);
  recovery.OnEntryRefused(TextOf(&reply));
  OnError(reply);
  return {};
}

void ShardRegistry::OnReclaimed(const ReclaimedOp& op) {
  if (loss == 0) return;
  driver_.Apply(recovery.OnReclaimed(op.forgets >= loss, op.unclaimed_for, clock_.Now()));
}

// The recent changes are repeated once the registry is open. Until then a lock may seem to be gone.
bool ShardRegistry::MayYetRestore(const StoreRequest& request) const {
  if (recovery.ready() || primary == nullptr || request.id >= kFirstRepeatId) return false;
  const auto* const renewal = std::get_if<RenewOp>(&request.op);
  const auto* const release = std::get_if<ReleaseOp>(&request.op);
  const bool is_sessionless = renewal != nullptr
                                  ? renewal->hold.session.empty()
                                  : release != nullptr && release->hold.session.empty();
  const BootTime now = clock_.Now();
  return is_sessionless && primary->grace_until > now && !AnchorMoves(now);
}

std::optional<Result> ShardRegistry::Refusal(const StoreRequest& request) {
  if (MayYetRestore(request)) {
    return StoreFailure{StoreFailureKind::kRefused, false,
                        "this daemon has not restored the locks of the key's shard yet"};
  }
  if (!Recovery::MayRefuse(request)) return std::nullopt;
  const BootTime now = clock_.Now();
  std::optional<Result> refusal = recovery.Refusal(request, now);
  if (std::holds_alternative<ReleaseOp>(request.op)) return refusal;
  if (!refusal.has_value() || !GrantsNeedEntry(now)) return std::nullopt;
  if (!recovery.ready()) {
    return StoreFailure{
        StoreFailureKind::kRefused, false,
        absl::StrCat("this daemon is not registered with the key's shard: ", why_down_)};
  }
  if (!admission_timer_.active()) admission_timer_.Start(kShardPollInterval);
  return refusal;
}

void ShardRegistry::OnAdmissionTimer() {
  const BootTime now = clock_.Now();
  if (!recovery.AdmitsAcquires(now)) return admission_timer_.Start(kShardPollInterval);
  cluster_.Apply(cluster_.recovery().OnShardAdmits(*this, now));
}

// The check that follows the registry entry carries the operator's word.
void ShardRegistry::EndGrace() {
  if (!recovery.ready()) return;
  set_trusted(true);
  driver_.EndGrace();
  set_trusted(false);
}

// ---- The proof

void ShardRegistry::CheckSoon() {
  if (!check_timer_.active()) check_timer_.Start(kShardPollInterval);
}

void ShardRegistry::CheckNow() {
  if (const std::optional<Check> check = NextCheck()) Send(*check);
}

void ShardRegistry::Send(const Check& check) {
  static_assert(call_arg::kMarker == 1 && shard_arg::kSlots == 2 && shard_arg::kTrusted == 3 &&
                shard_arg::kCautious == 4);
  const auto on_reply = [this, check, sent = clock_.Now()](const redisReply* reply) {
    if (reply != nullptr) OnCheckReply(check, sent, *reply);
  };
  const std::string& script = scripts_.check_shard_text();
  const std::string& key = layout_.state_key();
  const std::string trusted(check.trusted ? kYes : "");
  CopyNodeFacts();
  const std::string cautious = absl::StrCat(server_clock_.Cautious());
  if (check.in_order) {  // as text, so that SCRIPT FLUSH cannot delay it
    connection_.Call({"EVAL", script, "1", key, recovery.marker(), check.digest, trusted, cautious},
                     on_reply);
  } else {
    connection_.CallScript(script, {"1", key, recovery.marker(), check.digest, trusted, cautious},
                           on_reply);
  }
  connection_.Flush();
}

void ShardRegistry::OnCheckReply(const Check& check, BootTime sent, const redisReply& reply) {
  if (HasCells(reply, shard_row::kShape)) {
    server_clock_.Observe(reply.element[shard_row::kNow]->integer, sent);
    cluster_.recovery().NoteToken(reply.element[shard_row::kToken]->integer);
    if (OnChecked(check, reply.element[shard_row::kComplete]->integer != 0, sent)) {
      cluster_.Apply(cluster_.recovery().OnShardComplete(*this, clock_.Now()));
    }
  } else {
    OnError(reply);
  }
  NoteTried();
}

}  // namespace holdfast::redis
