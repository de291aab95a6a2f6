// SPDX-License-Identifier: Apache-2.0

#include <utility>

#include "absl/strings/str_cat.h"
#include "src/base/durations.h"
#include "src/base/status.h"
#include "src/store/redis/net/unreachable.h"
#include "src/store/redis/node/redis_store_impl.h"

namespace holdfast::redis {
namespace {

// Estimates of a grace period's end that differ by less are the same one.
constexpr absl::Duration kGraceTolerance = absl::Milliseconds(50);
// Sentinels name the next primary before it is one, and holders' leases run meanwhile.
constexpr absl::Duration kPauseInFailover = absl::Milliseconds(300);
constexpr char kRaisedMaxLease[] =
    "this daemon has a greater --max-lease than the others, which have to read it first";
constexpr char kMissingReplica[] =
    "a replica that was there a moment ago does not know this daemon, and might be promoted";
constexpr absl::Duration kPatienceWithReplicas = absl::Milliseconds(300);
constexpr absl::Duration kBetweenRefusals = absl::Seconds(10);  // in the log

}  // namespace

RedisStore::RedisStore(RedisStoreOptions options, RedisUrl url, uv_loop_t* loop)
    : options_(std::move(options)),
      url_(std::move(url)),
      clock_(*options_.clock),
      sentinels_(MakeSentinels(loop)),
      layout_(options_.prefix, url_.db, url_.node),
      scripts_(options_.max_lease, url_.db, url_.node, options_.prefix.empty()),
      connection_(ServerOptions(), loop, clock_, this),
      registration_(options_.max_lease, options_.random(), &connection_, loop, clock_,
                    {[this] { WriteEntry(); }, [this] { OnStanding(); }}),
      opening_(&connection_, layout_, &scripts_, options_.no_grace, options_.random, clock_,
               registration_.life(), clock_watch_,
               [this](LogLevel level, absl::string_view text) { Log(level, text); }),
      pipeline_(&connection_, &scripts_, layout_, clock_, this),
      acknowledgements_(options_.acked_replicas, &connection_,
                        [this](uint64_t id, Result result) { Tell(id, std::move(result)); }),
      subscriber_(
          ServerOptions(), loop, clock_, layout_,
          [this](LogLevel level, absl::string_view text) { Log(level, text); }, this),
      grace_timer_(loop, [this] { OnGraceTimer(); }),
      beat_timer_(loop, [this] { OnBeatTimer(); }),
      watch_timer_(loop, [this] { OnWatchTimer(); }),
      ledger_timer_(loop, [this] { OnLedgerTimer(); }),
      patience_timer_(loop, [this] { OnStanding(); }) {}

RedisStore::~RedisStore() { RedisStore::Stop(); }

Connection::Options RedisStore::ConnectionOptions() const {
  Connection::Options out;
  out.url = url_;
  out.connect_timeout = options_.connect_timeout;
  out.reply_timeout = options_.reply_timeout;
  out.random = options_.random;
  return out;
}

Connection::Options RedisStore::ServerOptions() const {
  Connection::Options out = ConnectionOptions();
  if (sentinels_ != nullptr) {
    out.find = [this](Connection::Found found) { sentinels_->Find(std::move(found)); };
    out.max_pause = kPauseInFailover;
  }
  return out;
}

std::unique_ptr<Sentinels> RedisStore::MakeSentinels(uv_loop_t* loop) {
  if (url_.sentinels.empty()) return nullptr;
  return std::make_unique<Sentinels>(
      url_, ConnectionOptions(), loop, clock_, [this](const RedisUrl& primary) {
        Log(LogLevel::kWarn, absl::StrCat("the sentinels have made another server the primary: ",
                                          primary.Describe()));
        connection_.Break(absl::StrCat("the primary is another server now: ", primary.Describe()));
      });
}

absl::Status RedisStore::Start(StoreListener* listener) {
  listener_ = listener;
  started_ = true;
  absl::Status status = sentinels_ == nullptr ? absl::OkStatus() : sentinels_->Start();
  return status.ok() ? connection_.Start() : status;
}

void RedisStore::Stop() {
  SignOff();
  listener_ = nullptr;
  up_ = false;
  grace_timer_.Stop();
  beat_timer_.Stop();
  patience_timer_.Stop();
  ForgetWatch();
  subscriber_.Stop();
  connection_.Stop();
  if (sentinels_ != nullptr) sentinels_->Stop();
  pipeline_.Reset();
  batch_.reset();
  backlog_ = {};
  queue_.clear();
}

void RedisStore::OnConnected() {
  if (options_.acked_replicas > 0) {
    connection_.Call({"WAIT", "0", "1"}, [this](const redisReply* reply) {
      if (!IsError(reply)) return;
      connection_.Break(absl::StrCat(
          "the server does not say what its replicas have, which --replication=acked:N needs "
          "(async does without it, and without its promise): WAIT: ",
          TextOf(reply)));
    });
  }
  opening_.Begin([this](absl::StatusOr<Opening::Outcome> o) { OnOpened(std::move(o)); });
}

void RedisStore::OnOpened(absl::StatusOr<Opening::Outcome> outcome) {
  if (!outcome.ok()) return connection_.Break(std::string(outcome.status().message()));
  if (!has_registry()) return GoOn(*outcome);
  NoteMaxLease(outcome->entry.max_lease);
  repl_id_ = outcome->repl_id;
  has_replicas_ = !outcome->entry.replicas.empty();
  acknowledgements_.ExpectSame(has_replicas_ ? repl_id_ : "");
  registration_.OnWritten(outcome->entry, outcome->early, outcome->sent);
  if (up_ || outcome->forgot || !registration_.standing().waits_for_replicas()) {
    return GoOn(*outcome);
  }
  // In a moment the replicas have said that they have the entry; without that there is a kind of
  // grace.
  opened_ = *std::move(outcome);
  patience_timer_.Start(kPatienceWithReplicas);
}

void RedisStore::GoOn(const Opening::Outcome& opened) {
  const bool news = marker_ != opened.marker || opened.grace > absl::ZeroDuration();
  marker_ = opened.marker;
  if (!opened.same_server) clock_watch_.Reset();
  if (news) {
    Log(LogLevel::kInfo, absl::StrCat("incarnation ", marker_, ": ", opened.why, "; grace for ",
                                      DurationText(opened.grace)));
  }
  if (!up_) {
    up_ = true;
    subscriber_.set_sharded(scripts_.sharded());
    down_detail_.clear();
    connection_.Healthy();
    if (sentinels_ != nullptr) sentinels_->OnPrimaryUp();
    if (has_granted_) subscriber_.SubscribeForced();
    StoreEvent up{StoreEvent::Kind::kUp, {}, {}, Describe()};
    up.server_id = opening_.run_id();
    Emit(std::move(up));
  }
  if (opened.forgot) Forget(opened);
  LearnGrace(opened.grace, opened.why);
  if (news) SayWatching();
  TellOfGaps();
}

void RedisStore::RefuseUnacknowledged(const std::string& why) {
  acknowledgements_.Fail({StoreFailureKind::kRefused, true, why});
}

void RedisStore::AskWho() {
  opening_.Again([this](absl::StatusOr<Opening::Outcome> outcome) {
    OnOpened(std::move(outcome));
    if (up_) pipeline_.Resume();
  });
}

void RedisStore::OnDisconnected(const std::string& why) {
  const bool was_up = std::exchange(up_, false);
  if (was_up && has_granted_) opening_.NoteLeft();
  if (sentinels_ != nullptr) sentinels_->OnPrimaryDown();
  opened_.reset();
  patience_timer_.Stop();
  registration_.OnDisconnected();
  const bool known = !was_up && why == down_detail_;
  down_detail_ = why;  // what is answered from here on says it
  acknowledgements_.Fail({StoreFailureKind::kUnreachable, true, why});
  pipeline_.Reset();
  records_.Clear();
  ForgetWatch();
  audience_ = false;
  subscriber_.Clear();
  starting_watches_.clear();
  Flush();
  if (known) return;
  Log(LogLevel::kWarn, absl::StrCat("down: ", why));
  Emit({StoreEvent::Kind::kDown, {}, {}, why});
}

void RedisStore::LearnGrace(absl::Duration remaining, const std::string& why) {
  server_grace_until_ = clock_.Now() + remaining;
  TellGrace(why);
}

void RedisStore::TellGrace(const std::string& why) {
  const BootTime now = clock_.Now();
  const absl::Duration of_server = server_grace_until_ - now;
  const absl::Duration unknown =
      has_registry() ? registration_.standing().Remaining(now) : absl::ZeroDuration();
  const absl::Duration remaining = std::max(of_server, unknown);
  const BootTime until = now + remaining;
  const bool known = grace_until_ != BootTime();
  if (remaining <= absl::ZeroDuration()) {
    if (!known) return;
    grace_until_ = BootTime();
    grace_timer_.Stop();
    ReleaseOnceMore();
    LookAgain();
    return Emit({StoreEvent::Kind::kGrace, {}, absl::ZeroDuration(), why});
  }
  if (known && absl::AbsDuration(until - grace_until_) < kGraceTolerance) return;
  grace_until_ = until;
  grace_timer_.Start(remaining);
  const char* const own =
      registration_.standing().IsAnnouncing(now) ? kRaisedMaxLease : kMissingReplica;
  Emit({StoreEvent::Kind::kGrace, {}, remaining, unknown > of_server ? own : why});
}

void RedisStore::EndGrace() {
  if (!up_) return;
  connection_.Call({"EVAL", scripts_.end_grace_text(), "1", layout_.state_key(), marker_},
                   [this](const redisReply* reply) {
                     if (IsError(reply)) Log(LogLevel::kWarn, WhyUnfit("EVAL", TextOf(reply)));
                   });
  WriteEntry();  // its response carries the remaining grace
}

void RedisStore::OnGraceTimer() {
  const absl::Duration left = grace_until_ - clock_.Now();
  if (left > absl::ZeroDuration()) return grace_timer_.Start(left);
  LearnGrace(absl::ZeroDuration(), "it is over");
}

void RedisStore::WatchClock(int64_t server_ms, BootTime sent) {
  if (server_ms == 0) return;
  const std::optional<absl::Duration> jump = clock_watch_.Observe(server_ms, sent, clock_.Now());
  if (!jump.has_value()) return;
  const bool forward = *jump > absl::ZeroDuration();
  Log(LogLevel::kWarn,
      absl::StrCat("the server's clock has jumped ", forward ? "forward" : "back", " by ",
                   DurationText(absl::AbsDuration(*jump)),
                   forward ? ": leases end too early" : ": leases of dead holders last longer"));
}

void RedisStore::OnWake(const KeyName& name, absl::string_view daemon) {
  Emit({StoreEvent::Kind::kWake, name, {}, "", std::string(daemon)});
}

void RedisStore::OnForced(const KeyName& name, absl::string_view hold_id) {
  StoreEvent event{StoreEvent::Kind::kForced, name, {}, ""};
  event.hold_id = std::string(hold_id);
  Emit(std::move(event));
}

void RedisStore::OnSubscriptionLost(uint64_t request_id) { AnswerUnreachable(request_id, false); }

void RedisStore::OnWatchRefused(uint64_t request_id, const std::string& why) {
  starting_watches_.erase(request_id);
  Tell(request_id, StoreFailure{StoreFailureKind::kRefused, false, why});
}

void RedisStore::Answer(uint64_t id, Result&& result) {
  // A wire answer that nobody understands is a fault of ours, or of who wrote into the data.
  const auto* failure = std::get_if<StoreFailure>(&result);
  if (failure != nullptr && failure->kind == StoreFailureKind::kOther && failure->maybe_applied) {
    Log(LogLevel::kError, failure->message);
  }
  if (id == 0) return OnOwnLook(result);
  if (id >= kRepeated) return OnRepeated(id, result);
  if (!has_granted_ && std::holds_alternative<Granted>(result)) {
    has_granted_ = true;
    subscriber_.SubscribeForced();
  }
  if (!acknowledgements_.Hold(id, result)) Tell(id, std::move(result));
}

void RedisStore::NoteRefusal(const StoreFailure& failure) {
  const bool refuses =
      failure.kind == StoreFailureKind::kRefused || failure.kind == StoreFailureKind::kOutOfMemory;
  if (!refuses || clock_.Now() - refusal_logged_ < kBetweenRefusals) return;
  refusal_logged_ = clock_.Now();
  Log(LogLevel::kWarn, absl::StrCat("the server refuses what it is asked: ", failure.message));
}

void RedisStore::Tell(uint64_t id, Result&& result) {
  if (const auto* failure = std::get_if<StoreFailure>(&result)) NoteRefusal(*failure);
  if (listener_ != nullptr) listener_->OnStoreReply({id, std::move(result)});
}

void RedisStore::AnswerUnreachable(uint64_t id, bool maybe_applied) {
  Answer(id, StoreFailure{StoreFailureKind::kUnreachable, maybe_applied,
                          down_detail_.empty() ? absl::StrCat("no connection to ", Describe())
                                               : down_detail_});
}

void RedisStore::Emit(StoreEvent event) {
  if (listener_ != nullptr) listener_->OnStoreEvent(std::move(event));
}

void RedisStore::Log(LogLevel level, absl::string_view message) const {
  if (!options_.log) return;
  options_.log(
      level, absl::StrCat("redis store ", Describe(), options_.daemon_id.empty() ? "" : " daemon ",
                          options_.daemon_id, ": ", message));
}

}  // namespace holdfast::redis
