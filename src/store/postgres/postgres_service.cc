// SPDX-License-Identifier: Apache-2.0
#include "src/store/postgres/postgres_service.h"

#include <algorithm>
#include <deque>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "src/base/limits.h"
#include "src/store/postgres/exchange.h"
#include "src/store/postgres/primary_link.h"
#include "src/store/postgres/roster_duty.h"
#include "src/store/postgres/schema.h"
#include "src/store/reconnector.h"
#include "src/store/uv_timer.h"

namespace holdfast {
namespace postgres {
namespace {

using versioned::OnReply;
using versioned::Reply;
using Batch = Exchange::Batch;

constexpr absl::Duration kIdlePoll = absl::Seconds(1);
// Without notifications, while a request waits or a client watches.
constexpr absl::Duration kBusyPoll = absl::Milliseconds(50);
// The same for a keeper of the roster, which new daemons wait for.
constexpr absl::Duration kKeeperPoll = absl::Milliseconds(125);
// Every daemon that can reach the server polls in this time, and so learns of a new one.
constexpr absl::Duration kJoinDelay = absl::Seconds(2);
// holdfast.sweep ends the session of a daemon that has not written for 20 s.
constexpr absl::Duration kTouchInterval = absl::Seconds(7);
constexpr absl::Duration kSweepInterval = absl::Seconds(5);
constexpr absl::Duration kUpgradePoll = absl::Seconds(5);
constexpr int64_t kMaxHeartbeatsRead = 10'000;
constexpr size_t kMaxPipelinedQueries = 16;
constexpr absl::Duration kDistantRoundTrip = absl::Milliseconds(20);
// Not every pooler supports pipelines, so a short stall does not start one there.
constexpr absl::Duration kSlowPooledResponse = absl::Seconds(2);
// After a slow response, the next statements wait for this part of its time. The requests that the
// response causes, such as an overdue renewal, would otherwise just miss them.
constexpr double kGatheringPart = 0.01;

StoreFailure FailureOf(const absl::Status& status) {
  const StoreFailureKind kind = absl::IsResourceExhausted(status) ? StoreFailureKind::kOutOfMemory
                                : absl::IsFailedPrecondition(status)
                                    ? StoreFailureKind::kRefused
                                    : StoreFailureKind::kUnreachable;
  return {.kind = kind, .maybe_applied = true, .message = std::string(status.message())};
}

// The first name that does not begin with `prefix`, which contains a zero byte.
std::string EndOfPrefix(std::string prefix) {
  while (prefix.back() == '\xff') prefix.pop_back();
  prefix.back() = static_cast<char>(static_cast<unsigned char>(prefix.back()) + 1);
  return prefix;
}

versioned::Page PageOf(const absl::StatusOr<Rows>& rows) {
  versioned::Page page;
  if (!rows.ok()) {
    page.failed = true;
    page.failure = FailureOf(rows.status());
    return page;
  }
  for (int i = 0; i < rows->size(); ++i) {
    page.records.emplace_back(
        KeyOfRow(rows->Bytes("name", i)),
        SnapshotOf(rows->Int("revision", i), rows->Bytes("value", i), rows->Int("age_ms", i)));
  }
  if (page.records.size() == limits::kKeysPerListStep) {
    page.next_cursor = page.records.back().first.key;
  }
  return page;
}

// `waits`: for up to a second, if another session is writing the row.
std::string PinQuery(bool waits) {
  return absl::StrCat(
      "SELECT pg_catalog.set_config('synchronous_commit', 'off', true), "
      "pg_catalog.set_config('lock_timeout', '1s', true), CASE "
      "WHEN EXISTS (SELECT FROM holdfast.records WHERE name = $1 FOR NO KEY UPDATE",
      waits ? "" : " SKIP LOCKED",
      ") THEN CASE WHEN holdfast.is_pinned($1) THEN 'pinned' END "
      "WHEN EXISTS (SELECT FROM holdfast.records WHERE name = $1) THEN 'written' END AS state");
}

class PostgresService final : public versioned::RecordService, private PrimaryLink::Listener {
 public:
  PostgresService(PostgresUrl url, const PostgresServiceOptions& options, uv_loop_t* loop)
      : url_(std::move(url)),
        options_(options),
        loop_(loop),
        link_(&url_, &options_, loop, this),
        roster_(&link_.registration(), options.max_lease, options.uses_roster) {}

  absl::Status Start(versioned::ServiceListener* listener) override;
  void Commit(versioned::Change change, OnReply on_reply) override {
    exchange_->Commit(std::move(change), std::move(on_reply));
    FailIfDown();
  }
  void Read(const KeyName& name, OnReply on_reply) override {
    exchange_->Read(name, std::move(on_reply));
    FailIfDown();
  }
  void Watch(const KeyName& name, OnReply on_reply) override {
    exchange_->Watch(name, std::move(on_reply));
    FailIfDown();
  }
  void Unwatch(const KeyName& name) override { exchange_->Unwatch(name); }
  void Publish(std::string news, OnReply on_reply) override {
    exchange_->Publish(std::move(news), std::move(on_reply));
    FailIfDown();
  }
  void List(const std::string& ns, const std::string& prefix, const std::string& cursor,
            std::function<void(versioned::Page)> on_page) override;
  void IsPinned(const KeyName& name, const std::function<void(bool)>& on_answer) override;
  void Listen(OnReply on_reply) override;
  void Unlisten() override;
  void SetWatches(const std::vector<WatchOp>& watches) override { exchange_->SetWatches(watches); }
  void Beat(const std::string& daemon) override;
  void ReadBeats(
      std::function<void(std::vector<std::pair<std::string, int64_t>>)> on_beats) override;
  void SetWaiting(bool waiting) override;
  void Flush() override;
  std::string Describe() const override { return url_.Describe(); }
  void Stop() override;

 private:
  using OnRows = std::function<void(const absl::StatusOr<Rows>&)>;
  // A statement that is no part of a batch.
  struct Query {
    Statement statement;
    OnRows on_rows;
    bool is_required = false;  // an error ends the connection
  };
  // The statements of one round trip: these batches, and then the first of `queries_`.
  struct Round {
    std::vector<Batch> batches = {};
    size_t queries = 0;
  };

  template <typename... Arguments>
  void Ask(OnRows on_rows, absl::string_view sql, const Arguments&... arguments) {
    queries_.push_back({Statement(InSchema(sql, url_.schema), arguments...), std::move(on_rows)});
    FailIfDown();
  }
  BootTime Now() const { return options_.clock->Now(); }

  void OnConnected(bool data_lost, bool must_wait) override;
  void OnDisconnected(const std::string& why) override;
  void OnResults(const std::vector<absl::StatusOr<Rows>>& results, absl::Duration took) override;
  void OnNotification() override;

  void GoUp();
  void ReportUp();
  void CallRoster(bool is_first);
  void OnRosterTimer();
  void ArmRoster();
  void FailIfDown();
  void FailAll();
  Round NextRound() const;
  void OnBatch(Batch kind, const absl::StatusOr<Rows>& rows);
  void OnTimer();
  void ArmPoll();
  void Sweep();
  void IsPinnedAfterWrite(const KeyName& name, const std::function<void(bool)>& on_answer);

  const PostgresUrl url_;
  const PostgresServiceOptions options_;
  uv_loop_t* const loop_;
  versioned::ServiceListener* listener_ = nullptr;
  PrimaryLink link_;
  RosterDuty roster_;
  std::unique_ptr<Exchange> exchange_;
  std::deque<Query> queries_;
  std::unique_ptr<UvTimer> timer_;  // for going up, or for the next poll
  // Fails the requests that are made while the service is down.
  std::unique_ptr<UvTimer> fail_timer_;
  std::unique_ptr<UvTimer> gathering_;
  std::unique_ptr<UvTimer> roster_timer_;

  bool up_ = false;
  std::string why_down_ = "there is no connection";
  absl::Duration round_trip_;  // without a commit
  absl::Duration took_;        // the last round
  std::optional<Round> running_;
  bool batch_is_next_ = false;  // batches and queries alternate
  bool told_of_polling_ = false;
  bool data_lost_ = false;  // and the listener does not know yet
  bool waiting_ = false;
  bool listening_ = false;
  bool awaits_row_ = false;  // one of `queries_` may wait for a row
  BootTime usable_at_;
  BootTime last_write_;  // when the last batch of writes was sent
  BootTime next_sweep_;
};

absl::Status PostgresService::Start(versioned::ServiceListener* listener) {
  listener_ = listener;
  exchange_ = std::make_unique<Exchange>(url_.schema, &link_.registration(), listener);
  timer_ = std::make_unique<UvTimer>(loop_, [this] { OnTimer(); });
  fail_timer_ = std::make_unique<UvTimer>(loop_, [this] { FailAll(); });
  gathering_ = std::make_unique<UvTimer>(loop_, [this] { Flush(); });
  roster_timer_ = std::make_unique<UvTimer>(loop_, [this] { OnRosterTimer(); });
  link_.Start();
  return absl::OkStatus();
}

void PostgresService::Stop() {
  link_.Stop();
  up_ = false;
  timer_ = nullptr;
  fail_timer_ = nullptr;
  gathering_ = nullptr;
  roster_timer_ = nullptr;
}

void PostgresService::OnConnected(bool data_lost, bool must_wait) {
  round_trip_ = took_ = {};
  data_lost_ = data_lost_ || data_lost;
  last_write_ = Now();
  roster_.OnRegistered(Now());
  if (must_wait) usable_at_ = Now() + kJoinDelay;
  if (Now() < usable_at_) return timer_->Start(usable_at_ - Now());
  GoUp();
}

void PostgresService::GoUp() {
  FailAll();
  up_ = true;
  if (!link_.registration().notified && !std::exchange(told_of_polling_, true) &&
      options_.log_info != nullptr) {
    options_.log_info(absl::StrCat(
        link_.server(),
        link_.registration().pooled ? " is behind a connection pooler, where LISTEN is unreliable"
                                    : " refuses LISTEN",
        "; waiters poll every ", absl::FormatDuration(kBusyPoll)));
  }
  if (link_.registration().has_roster) return CallRoster(/*is_first=*/true);
  roster_timer_->Start(kUpgradePoll);
  ReportUp();
}

// The routines' owner may upgrade them while this daemon runs.
void PostgresService::OnRosterTimer() {
  if (link_.registration().has_roster) return CallRoster(/*is_first=*/false);
  const auto on_rows = [this](const absl::StatusOr<Rows>& rows) {
    link_.registration().has_roster = rows.ok() && rows->Int("routines") >= kRoutinesVersion;
    if (up_)
      roster_timer_->Start(link_.registration().has_roster ? absl::ZeroDuration() : kUpgradePoll);
  };
  queries_.push_back(
      {Statement(absl::StrCat("SELECT ", InstalledVersion(url_.schema), " AS routines")), on_rows});
  Flush();
}

void PostgresService::CallRoster(bool is_first) {
  const auto on_rows = [this, is_first](const absl::StatusOr<Rows>& rows) {
    if (!rows.ok()) return roster_.OnFailure(Now());
    const std::optional<std::string> warning = roster_.OnResponse(*rows, Now());
    if (warning.has_value() && options_.log_warning != nullptr) options_.log_warning(*warning);
    if (roster_.is_keeper() && !link_.registration().notified) exchange_->Poll();
    if (!is_first) return listener_->OnUnconfirmed(roster_.unconfirmed_until());
    listener_->OnProtected(rows->Int("protects"),
                           Now() + absl::Milliseconds(rows->Int("protected_ms")));
    ReportUp();
  };
  queries_.push_back({roster_.TakeCall(url_.schema, options_.wall_clock->UnixMillis(), Now()),
                      on_rows,
                      /*is_required=*/is_first});
  Flush();
}

void PostgresService::ArmRoster() {
  const BootTime next = roster_.NextCall();
  if (up_ && !next.is_infinite())
    roster_timer_->Start(std::max(next - Now(), absl::ZeroDuration()));
}

void PostgresService::ReportUp() {
  listener_->OnUnconfirmed(roster_.unconfirmed_until());
  if (std::exchange(data_lost_, false)) {
    listener_->OnDataLost(
        "has failed over or was restored, and may have lost locks. Grants pause for --max-lease");
  }
  exchange_->Poll();
  listener_->OnServiceUp(absl::StrCat(link_.server(), ", as daemon ", link_.registration().daemon));
  Flush();
}

void PostgresService::OnDisconnected(const std::string& why) {
  const bool known = !std::exchange(up_, false) && why == why_down_;
  why_down_ = why;
  running_.reset();
  listening_ = false;
  FailAll();
  timer_->Stop();
  roster_timer_->Stop();
  if (!known) listener_->OnServiceDown(why);
}

void PostgresService::FailIfDown() {
  if (!up_ && fail_timer_ != nullptr) fail_timer_->Start(absl::ZeroDuration());
}

void PostgresService::FailAll() {
  if (up_) return;
  const absl::Status down = absl::UnavailableError(why_down_);
  exchange_->Reset(FailureOf(down));
  for (const Query& query : std::exchange(queries_, {})) query.on_rows(down);
}

// On a slow server, alternating would either make renewals late or starve everything else. On a
// distant one, a write that waits for its turn would conflict for three round trips instead of one.
PostgresService::Round PostgresService::NextRound() const {
  if (link_.registration().pooled ? took_ > kSlowPooledResponse
                                  : took_ > kSlowResponse || round_trip_ > kDistantRoundTrip) {
    Round all{.queries = std::min(queries_.size(), kMaxPipelinedQueries)};
    if (exchange_->has_writes()) all.batches.push_back(Batch::kWrites);
    all.batches.push_back(Batch::kReads);
    return all;
  }
  const bool urgent = round_trip_ > kSlowResponse && Now() + 2 * round_trip_ > exchange_->due();
  if (exchange_->has_work() && (urgent || batch_is_next_ || queries_.empty())) {
    return {.batches = {exchange_->NextBatch(urgent)}};
  }
  return {.queries = 1};
}

void PostgresService::Flush() {
  if (!up_ || running_.has_value() || gathering_->active()) return;
  if (!exchange_->has_work() && queries_.empty()) return;
  const Round& round = running_.emplace(NextRound());
  std::vector<Statement> statements;
  statements.reserve(round.batches.size() + round.queries);
  for (const Batch kind : round.batches) {
    statements.push_back(exchange_->TakeBatch(kind, options_.wall_clock->UnixMillis()));
  }
  for (size_t i = 0; i < round.queries; ++i) statements.push_back(queries_[i].statement);
  link_.Send(statements);
}

// `running_` stays set during the callbacks, so all that they ask for goes into one batch.
void PostgresService::OnResults(const std::vector<absl::StatusOr<Rows>>& results,
                                absl::Duration took) {
  const std::vector<Batch> batches = running_.value_or(Round()).batches;
  for (size_t i = 0; i < results.size(); ++i) {
    if (results[i].ok()) continue;
    const StoreFailure failure = FailureOf(results[i].status());
    if (failure.kind == StoreFailureKind::kUnreachable ||
        (i < batches.size() ? !exchange_->can_refuse(batches[i])
                            : queries_[i - batches.size()].is_required)) {
      return link_.Disconnect(failure.message);
    }
  }
  took_ = took;
  const bool wrote = std::ranges::count(batches, Batch::kWrites) > 0;
  round_trip_ = wrote ? std::min(round_trip_, took_) : took_;
  if (took_ > kSlowResponse) gathering_->Start(took_ * kGatheringPart);
  if (link_.TakeNotification()) exchange_->Poll();
  batch_is_next_ = batches.empty();
  for (size_t i = 0; i < batches.size(); ++i) OnBatch(batches[i], results[i]);
  for (size_t i = batches.size(); i < results.size(); ++i) {
    const Query query = std::move(queries_.front());
    queries_.pop_front();
    query.on_rows(results[i]);
  }
  running_.reset();
  ArmRoster();
  Flush();
}

void PostgresService::OnBatch(Batch kind, const absl::StatusOr<Rows>& rows) {
  if (kind == Batch::kReads) ArmPoll();
  if (!rows.ok()) return exchange_->Refuse(kind, FailureOf(rows.status()));
  if (kind == Batch::kWrites) last_write_ = Now() - took_;
  link_.Healthy();
  exchange_->Deliver(kind, *rows, listening_);
  if (Now() - last_write_ > kTouchInterval) exchange_->Touch();
  if (Now() >= next_sweep_) Sweep();
}

void PostgresService::OnTimer() { up_ ? OnNotification() : GoUp(); }

void PostgresService::OnNotification() {
  exchange_->Poll();
  Flush();
}

void PostgresService::ArmPoll() {
  if (!up_) return;
  if (link_.registration().notified) return timer_->Start(kIdlePoll);
  timer_->Start(waiting_ || listening_ ? kBusyPoll : roster_.is_keeper() ? kKeeperPoll : kIdlePoll);
}

void PostgresService::SetWaiting(bool waiting) {
  if (!std::exchange(waiting_, waiting) && waiting && !link_.registration().notified) ArmPoll();
}

void PostgresService::Sweep() {
  next_sweep_ = BootTime::Infinite();
  const auto on_rows = [this](const absl::StatusOr<Rows>& rows) {
    next_sweep_ = Now() + kSweepInterval;
    if (rows.ok() && rows->Bool("more")) Sweep();
  };
  Ask(on_rows, "SELECT holdfast.sweep($1) AS more", options_.wall_clock->UnixMillis());
}

void PostgresService::List(const std::string& ns, const std::string& prefix,
                           const std::string& cursor,
                           std::function<void(versioned::Page)> on_page) {
  const std::string first = RowName({ns, prefix});
  Ask([on_page = std::move(on_page)](const auto& rows) { on_page(PageOf(rows)); },
      "SELECT name, revision, value, holdfast.age_ms(written_at) FROM holdfast.records "
      "WHERE name >= $1 AND name < $2 AND revision <> 0 ORDER BY name LIMIT $3",
      cursor.empty() ? first : RowName({ns, cursor}) + '\0', EndOfPrefix(first),
      int64_t{limits::kKeysPerListStep});
}

// A row that another daemon is writing refuses both locks, and a pinned one only the stronger.
void PostgresService::IsPinned(const KeyName& name, const std::function<void(bool)>& on_answer) {
  const auto on_rows = [this, name, on_answer](const absl::StatusOr<Rows>& rows) {
    if (rows.ok() && rows->Bytes("state") == "written") return IsPinnedAfterWrite(name, on_answer);
    on_answer(rows.ok() && rows->Bytes("state") == "pinned");
  };
  Ask(on_rows, PinQuery(/*waits=*/false), RowName(name));
}

// A wait delays renewals, so only one query waits. The others run after it.
void PostgresService::IsPinnedAfterWrite(const KeyName& name,
                                         const std::function<void(bool)>& on_answer) {
  const bool waits = !std::exchange(awaits_row_, true);
  const auto on_rows = [this, waits, on_answer](const absl::StatusOr<Rows>& rows) {
    if (waits) awaits_row_ = false;
    on_answer(rows.ok() && rows->Bytes("state") == "pinned");
  };
  Ask(on_rows, PinQuery(waits), RowName(name));
}

void PostgresService::Listen(OnReply on_reply) {
  const bool refresh = listening_;
  listening_ = up_;
  const auto on_rows = [this, refresh,
                        on_reply = std::move(on_reply)](const absl::StatusOr<Rows>& rows) {
    if (!rows.ok())
      return on_reply({.kind = Reply::Kind::kFailed, .failure = FailureOf(rows.status())});
    if (refresh && !rows->Bool("listened")) listener_->OnNewsMissed();
    exchange_->Poll();
    on_reply({});
  };
  // The registration lasts as long as the session, which a sweep ends if this daemon dies.
  const std::vector<std::string> names = exchange_->WatchRows();
  Ask(on_rows, R"sql(
      WITH ended AS (DELETE FROM holdfast.watches
                     WHERE name < decode('01', 'hex') AND daemon = $1 AND name <> ALL ($2::bytea[])),
        begun AS (INSERT INTO holdfast.watches SELECT unnest($2::bytea[]), $1 ON CONFLICT DO NOTHING)
      UPDATE holdfast.sessions SET listens_until = 'infinity' WHERE daemon = $1
      RETURNING (SELECT listens_until > now() FROM holdfast.sessions WHERE daemon = $1) AS listened)sql",
      link_.registration().daemon, std::vector<absl::string_view>(names.begin(), names.end()));
}

void PostgresService::Unlisten() {
  if (!std::exchange(listening_, false)) return;
  Ask([this](const auto& /*rows*/) { exchange_->Poll(); },
      "WITH ended AS (DELETE FROM holdfast.watches WHERE name < decode('01', 'hex') AND daemon = "
      "$1) "
      "UPDATE holdfast.sessions SET listens_until = NULL WHERE daemon = $1",
      link_.registration().daemon);
}

void PostgresService::Beat(const std::string& daemon) {
  Ask([](const auto& /*rows*/) {},
      "UPDATE holdfast.sessions SET heartbeat_name = $2, heartbeats = heartbeats + 1 "
      "WHERE daemon = $1",
      link_.registration().daemon, daemon);
}

void PostgresService::ReadBeats(
    std::function<void(std::vector<std::pair<std::string, int64_t>>)> on_beats) {
  const auto on_rows = [on_beats = std::move(on_beats)](const absl::StatusOr<Rows>& rows) {
    std::vector<std::pair<std::string, int64_t>> beats;
    for (int i = 0; rows.ok() && i < rows->size(); ++i) {
      beats.emplace_back(rows->Bytes("heartbeat_name", i), rows->Int("heartbeats", i));
    }
    on_beats(std::move(beats));
  };
  Ask(on_rows,
      "SELECT heartbeat_name, heartbeats FROM holdfast.sessions WHERE heartbeat_name IS NOT NULL "
      "ORDER BY daemon LIMIT $1",
      kMaxHeartbeatsRead);
}

}  // namespace
}  // namespace postgres

absl::StatusOr<std::unique_ptr<versioned::RecordService>> MakePostgresService(
    const PostgresServiceOptions& options, uv_loop_t* loop) {
  absl::StatusOr<postgres::PostgresUrl> url = postgres::ParsePostgresUrl(options.url);
  if (!url.ok()) return url.status();
  return std::make_unique<postgres::PostgresService>(*std::move(url), options, loop);
}

}  // namespace holdfast
