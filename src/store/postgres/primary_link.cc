// SPDX-License-Identifier: Apache-2.0
#include "src/store/postgres/primary_link.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "src/store/postgres/schema.h"
#include "src/store/uv_alarm.h"

namespace holdfast::postgres {
namespace {

constexpr absl::Duration kShortestConnectTimeout = absl::Seconds(3);
// Added to the longest lease before the daemon counts its locks as expired.
constexpr absl::Duration kExpiryMargin = absl::Seconds(3);
constexpr absl::Duration kLongestReconnectPause = absl::Seconds(1);
constexpr absl::Duration kLeaveTimeout = absl::Milliseconds(250);

}  // namespace

PrimaryLink::PrimaryLink(const PostgresUrl* url, const PostgresServiceOptions* options,
                         uv_loop_t* loop, Listener* listener)
    : url_(*url),
      options_(*options),
      loop_(loop),
      listener_(*listener),
      reconnector_({.response_timeout = ResponseTimeout(options_.max_lease),
                    .max_pause = kLongestReconnectPause,
                    .random = options_.random},
                   UvAlarms(loop), machine_clock_, this) {
  registration_.daemon = static_cast<int64_t>(options_.random() >> 2 << 1 | 2);
  registration_.max_lease_ms =
      absl::ToInt64Milliseconds(absl::Ceil(options_.max_lease, absl::Milliseconds(1)));
  registration_.required_standbys = static_cast<int64_t>(options_.required_standbys);
}

void PrimaryLink::Stop() {
  if (connection_ != nullptr) {
    Connection& connection = connection_->connection();
    if (!connection.busy() || connection.Wait(kLeaveTimeout).ok()) {
      const Statement leave(InSchema("CALL holdfast.leave($1, $2, $3)", url_.schema),
                            registration_.daemon, registration_.incarnation, registration_.acked);
      connection.Run(leave, kLeaveTimeout).IgnoreError();  // a sweep does the same later
    }
  }
  connection_ = nullptr;
  reconnector_.Stop();
  stalled_ = nullptr;
  connector_ = nullptr;
}

void PrimaryLink::Send(const std::vector<Statement>& statements) {
  connection_->Send(statements);
  sent_ = machine_clock_.Now();
  reconnector_.Expect();
}

void PrimaryLink::Healthy() {
  last_healthy_ = options_.clock->Now();
  reconnector_.Healthy();
}

void PrimaryLink::Disconnect(absl::string_view why) { End(absl::StrCat(server_, ": ", why)); }

void PrimaryLink::Connect(size_t turn) {
  ++registration_.serial;
  attempt_ = std::make_shared<Attempt>();
  attempt_->url = url_;
  attempt_->known = registration_;
  attempt_->recent = options_.clock->Now() - last_healthy_ < options_.max_lease + kExpiryMargin;
  // It applies to each address of a host.
  attempt_->connect_timeout = std::max(reconnector_.timeout() / 4, kShortestConnectTimeout);
  attempt_->response_timeout = ResponseTimeout(options_.max_lease);
  attempt_->first_host = turn == probed_host_ ? turn : 0;
  if (stalled_ != nullptr && stalled_->Receive().has_value()) attempt_->idle = std::move(stalled_);
  connector_ = std::make_unique<Connector>(
      loop_, [attempt = attempt_] { return OpenSession(*attempt); },
      [this](absl::StatusOr<Session> session) { OnSession(std::move(session)); });
}

std::optional<BootTime> PrimaryLink::WaitingSince() {
  if (sent_.has_value()) return sent_;
  const BootTime since = attempt_->connecting_since;
  return since.is_infinite() ? std::nullopt : std::optional(since);
}

void PrimaryLink::GiveUp(absl::Duration waited) {
  const absl::Status timeout = NoResponse(waited);
  if (connector_ != nullptr) {
    // libpq ends an attempt by itself, and the URL may ask for a longer connect_timeout.
    if (!reconnector_.probe_answered()) return;
    attempt_->abandoned = true;
    return OnSession(timeout);
  }
  stalled_ = connection_->Release();
  Disconnect(absl::StrCat(
      timeout.message(),
      registration_.synchronous ? "; check that a synchronous standby is connected" : "",
      registration_.pooled ? "; check that the pooler has a free connection" : ""));
}

std::shared_ptr<void> PrimaryLink::Probe(size_t turn, std::function<void()> answered) {
  int64_t backend = 0;
  if (connection_ != nullptr)
    backend = registration_.pooled ? kPooledBackend : connection_->connection().backend();
  return std::make_shared<Connector>(
      loop_,
      [url = url_, turn, backend] {
        return CanReplace(url, turn, backend) ? Session() : absl::StatusOr<Session>();
      },
      [this, turn, answered = std::move(answered)](const absl::StatusOr<Session>& result) {
        if (!result.ok()) return;
        probed_host_ = turn;
        answered();
      });
}

void PrimaryLink::OnSession(absl::StatusOr<Session> session) {
  connector_ = nullptr;
  if (!session.ok()) return End(std::string(session.status().message()));
  stalled_ = nullptr;
  registration_ = session->registration;
  if (!session->upgrade.ok() && !std::exchange(reported_upgrade_, true) &&
      options_.log_warning != nullptr) {
    const absl::string_view cause = session->upgrade.message();
    options_.log_warning(absl::StrCat("cannot upgrade the routines in the schema ", url_.schema,
                                      " (", cause.substr(0, cause.find(';')),
                                      "), so they lack safety fixes; their owner must run the "
                                      "output of holdfastd --print-schema"));
  }
  server_ = absl::StrCat("PostgreSQL at ", session->connection->server());
  connection_ = std::make_unique<LoopConnection>(
      loop_, std::move(session->connection),
      [this](absl::StatusOr<Rows> rows) { OnResult(std::move(rows)); },
      [this] { listener_.OnNotification(); });
  listener_.OnConnected(!session->intact && attempt_->recent, session->must_wait);
}

void PrimaryLink::OnResult(absl::StatusOr<Rows> last) {
  std::vector<absl::StatusOr<Rows>> results = connection_->connection().TakeEarlierResults();
  results.push_back(std::move(last));
  const BootTime now = machine_clock_.Now();
  listener_.OnResults(results, now - std::exchange(sent_, std::nullopt).value_or(now));
}

void PrimaryLink::End(const std::string& why) {
  connection_ = nullptr;
  sent_.reset();
  reconnector_.Ended();
  listener_.OnDisconnected(why);
}

}  // namespace holdfast::postgres
