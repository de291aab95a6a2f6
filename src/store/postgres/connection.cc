// SPDX-License-Identifier: Apache-2.0
#include "src/store/postgres/connection.h"

#include <netdb.h>
#include <poll.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <mutex>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "src/base/clock.h"
#include "src/store/postgres/password_file.h"
#include "src/store/url.h"

namespace holdfast::postgres {
namespace {

std::string OneLine(const char* text) {
  return absl::StrJoin(
      absl::StrSplit(absl::NullSafeStringView(text), absl::ByAnyChar(" \t\n"), absl::SkipEmpty()),
      " ");
}

absl::string_view Field(const PGresult* result, int code) {
  return absl::NullSafeStringView(PQresultErrorField(result, code));
}

absl::Status StatusOfError(const PGresult* error) {
  const absl::string_view state = Field(error, PG_DIAG_SQLSTATE);
  if (state.empty()) return absl::UnavailableError(OneLine(PQresultErrorMessage(error)));
  const std::string message = OneLine(PQresultErrorField(error, PG_DIAG_MESSAGE_PRIMARY));
  if (state == "53100" || state == "53200") return absl::ResourceExhaustedError(message);
  if (state == "55P03") return LockTimeout();
  if (state == "42P10") {
    return absl::UnavailableError("Holdfast's tables lack their primary keys; finish the restore");
  }
  if (state == "42501") {
    return absl::FailedPreconditionError(absl::StrCat(
        message, "; holdfastd --print-schema lists the GRANT statements that the role needs"));
  }
  // Our own request to register again; a lost connection or a shutdown; a server that has become a
  // standby behind a pooler; a dropped schema, which a prepared statement reports as an internal
  // error.
  for (const absl::string_view prefix :
       {"HF002", "08", "57P", "25006", "0A000", "3F000", "42P01", "XX000"}) {
    if (absl::StartsWith(state, prefix)) return absl::UnavailableError(message);
  }
  return absl::FailedPreconditionError(message);
}

// The comma-separated values of a parameter, which may come from the environment.
std::vector<std::string> ListOf(const Parameters& parameters, const std::string& keyword) {
  if (parameters.contains(keyword)) return absl::StrSplit(parameters.at(keyword), ',');
  if (parameters.contains("service")) return {};  // it overrides the environment
  const std::unique_ptr<PQconninfoOption, decltype(&PQconninfoFree)> defaults(PQconndefaults(),
                                                                              PQconninfoFree);
  for (const PQconninfoOption* one = defaults.get(); one != nullptr && one->keyword != nullptr;
       ++one) {
    if (keyword == one->keyword && one->val != nullptr) return absl::StrSplit(one->val, ',');
  }
  return {};
}

absl::StatusOr<std::vector<Parameters>> SplitByHost(const Parameters& parameters) {
  const size_t count =
      std::max(ListOf(parameters, "host").size(), ListOf(parameters, "hostaddr").size());
  if (count < 2) return std::vector{parameters};
  std::vector<Parameters> hosts(count, parameters);
  for (const std::string keyword : {"host", "hostaddr", "port"}) {
    const std::vector<std::string> list = ListOf(parameters, keyword);
    if (list.size() < 2) continue;
    if (list.size() != count) return UrlError(keyword, "must have one value, or one for each host");
    for (size_t i = 0; i < count; ++i) {
      hosts[i][keyword] = list[i].empty() && keyword == "port" ? "5432" : list[i];
    }
  }
  return hosts;
}

PGconn* Connect(const Parameters& parameters, decltype(&PQconnectdbParams) connect) {
  std::vector<const char*> keywords;
  std::vector<const char*> values;
  for (const auto& [keyword, value] : parameters) {
    keywords.push_back(keyword.c_str());
    values.push_back(value.c_str());
  }
  keywords.push_back(nullptr);
  values.push_back(nullptr);
  return connect(keywords.data(), values.data(), /*expand_dbname=*/0);
}

// Only for looking up the address, which may be in the service file. libpq reads that before it
// rejects the mode, so nothing is sent.
Parameters WithService(Parameters parameters) {
  if (!parameters.contains("service")) return parameters;
  parameters["sslmode"] = "none";
  const std::unique_ptr<PGconn, decltype(&PQfinish)> unused(
      Connect(parameters, PQconnectStartParams), PQfinish);
  const std::unique_ptr<PQconninfoOption, decltype(&PQconninfoFree)> all(PQconninfo(unused.get()),
                                                                         PQconninfoFree);
  for (const PQconninfoOption* one = all.get(); one != nullptr && one->keyword != nullptr; ++one) {
    if (one->val != nullptr) parameters.try_emplace(one->keyword, one->val);
  }
  return parameters;
}

// Without a host, the release's libpq looks for a socket in /tmp. Distributions put it elsewhere.
void PreferSystemSocket(Parameters& server) {
  constexpr const char* kFolder = "/var/run/postgresql";
  const auto value = [address = WithService(server)](const char* keyword) {
    return absl::StrJoin(ListOf(address, keyword), "");
  };
  if (!value("host").empty() || !value("hostaddr").empty()) return;
  if (access(absl::StrCat(kFolder, "/.s.PGSQL.", value("port")).c_str(), F_OK) == 0) {
    server["host"] = kFolder;
  }
}

}  // namespace

absl::StatusOr<std::vector<Parameters>> HostsOf(const PostgresUrl& url,
                                                absl::Duration connect_timeout) {
  Parameters parameters = url.parameters;
  absl::Status status = ReadLoginFile("user_file", url.user_file, &parameters["user"]);
  status.Update(ReadLoginFile("password_file", url.password_file, &parameters["password"]));
  for (const char* const option : {"passfile", "sslrootcert", "sslcert", "sslkey"}) {
    if (status.ok()) status = CheckFileLimits(option, url.Parameter(option));
  }
  if (!status.ok()) return status;
  parameters.try_emplace("fallback_application_name", "holdfastd");
  parameters["client_encoding"] = "UTF8";
  // libpq would wait for a silent host for minutes.
  if (std::getenv("PGCONNECT_TIMEOUT") == nullptr) {
    parameters.try_emplace("connect_timeout", absl::StrCat(absl::ToInt64Seconds(connect_timeout)));
  }
  // Only libpq knows a service's hosts, so it has to pass over the standbys.
  if (parameters.contains("service")) parameters.try_emplace("target_session_attrs", "read-write");
  absl::StatusOr<std::vector<Parameters>> hosts = SplitByHost(parameters);
  if (hosts.ok()) std::ranges::for_each(*hosts, PreferSystemSocket);
  return hosts;
}

absl::StatusOr<std::vector<Parameters>> AddressesOf(const Parameters& host, size_t round) {
  const std::string name = absl::StrJoin(ListOf(host, "host"), "");
  const bool is_socket = name.empty() || name[0] == '/' || name[0] == '@';
  if (is_socket || host.contains("service") || !ListOf(host, "hostaddr").empty()) {
    return std::vector{host};
  }
  addrinfo hints = {};
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* found = nullptr;
  int error = getaddrinfo(name.c_str(), nullptr, &hints, &found);
  const std::unique_ptr<addrinfo, decltype(&freeaddrinfo)> owned(found, freeaddrinfo);
  std::vector<Parameters> addresses;
  for (const addrinfo* one = found; one != nullptr; one = one->ai_next) {
    std::array<char, NI_MAXHOST> text = {};
    error = getnameinfo(one->ai_addr, one->ai_addrlen, text.data(), text.size(), nullptr, 0,
                        NI_NUMERICHOST);
    // TLS and the password file still use the name.
    if (error == 0) addresses.emplace_back(host)["hostaddr"] = text.data();
  }
  if (addresses.empty()) {
    return absl::UnavailableError(absl::StrCat("could not translate host name \"", name,
                                               "\" to address: ", gai_strerror(error)));
  }
  // A name server may change the order with each lookup.
  if (round > 0) std::ranges::sort(addresses);
  std::rotate(addresses.begin(), addresses.begin() + static_cast<int>(round % addresses.size()),
              addresses.end());
  return addresses;
}

absl::Status LockTimeout() {
  return absl::FailedPreconditionError(
      "another session locks Holdfast's tables or rows, as DDL, VACUUM FULL, a manual edit or a "
      "commit that waits for a standby does; see the doctor check postgres-table-locks");
}

absl::Status NoResponse(absl::Duration timeout) {
  return absl::DeadlineExceededError(absl::StrCat(
      "no response within ", absl::FormatDuration(absl::Ceil(timeout, absl::Milliseconds(100)))));
}

absl::StatusOr<std::unique_ptr<Connection>> Connection::Open(const Parameters& parameters) {
  // Without a hook, OpenSSL asks for a key's pass phrase on the terminal.
  static std::once_flag once;
  std::call_once(once, PQsetSSLKeyPassHook_OpenSSL, PQdefaultSSLKeyPassHook_OpenSSL);
  PGconn* const opened = Connect(parameters, PQconnectdbParams);
  auto connection = std::make_unique<Connection>(opened);
  if (const std::optional<std::string> password = OtherPasswordOfSocket(opened)) {
    Parameters again = parameters;
    again["password"] = *password;
    return Open(again);
  }
  if (PQstatus(opened) != CONNECTION_OK || PQsetnonblocking(opened, 1) != 0) {
    absl::Status why = connection->WhyBroken();
    // With hostaddr, libpq's message lacks the name.
    const absl::string_view name = absl::NullSafeStringView(PQhost(opened));
    if (!parameters.contains("hostaddr") || absl::StrContains(why.message(), name)) return why;
    return absl::UnavailableError(absl::StrCat(name, ": ", why.message()));
  }
  return connection;
}

Connection::Connection(PGconn* connection) : connection_(connection) {
  PQsetNoticeReceiver(connection_, OnNotice, this);
}

void Connection::OnNotice(void* self, const PGresult* notice) {
  // A commit whose wait for a standby is cancelled succeeds, with only a warning. It must not
  // count.
  const bool unreplicated = Field(notice, PG_DIAG_SOURCE_FUNCTION) == "SyncRepWaitForLSN";
  if (unreplicated || Field(notice, PG_DIAG_SEVERITY_NONLOCALIZED) == "FATAL") {
    static_cast<Connection*>(self)->broken_.Update(
        absl::UnavailableError(Field(notice, PG_DIAG_MESSAGE_PRIMARY)));
  }
}

absl::Status Connection::WhyBroken() const {
  if (!broken_.ok()) return broken_;
  if (result_.has_value() && !result_->ok()) {
    return absl::UnavailableError(result_->status().message());
  }
  return absl::UnavailableError(OneLine(PQerrorMessage(connection_)));
}

void Connection::Send(const Statement& statement) {
  busy_ = true;
  const auto prepared = prepared_.find(statement.sql());
  const char* const name = prepared == prepared_.end() ? nullptr : prepared->second.c_str();
  if (!statement.SendOn(connection_, name)) broken_ = WhyBroken();
  has_output_ = !broken_.ok() || PQflush(connection_) != 0;
}

void Connection::SendAll(const std::vector<Statement>& statements) {
  earlier_.clear();
  if (statements.size() == 1) return Send(statements.front());
  pipelined_ = statements.size();
  if (PQenterPipelineMode(connection_) == 0) broken_ = WhyBroken();
  for (const Statement& statement : statements) {
    Send(statement);
    if (PQpipelineSync(connection_) == 0) broken_ = WhyBroken();
  }
  has_output_ = !broken_.ok() || PQflush(connection_) != 0;
}

void Connection::EndPipelinedStatement() {
  if (!result_.has_value()) result_ = absl::UnavailableError("a statement has no result");
  if (--pipelined_ > 0) return earlier_.push_back(*std::exchange(result_, std::nullopt));
  busy_ = false;
  if (PQexitPipelineMode(connection_) == 0) broken_ = WhyBroken();
}

std::optional<absl::StatusOr<Rows>> Connection::Receive() {
  if (!broken_.ok() || PQconsumeInput(connection_) == 0) return WhyBroken();
  const int flushed = PQflush(connection_);
  if (flushed < 0) return WhyBroken();
  has_output_ = flushed > 0;
  bool after_null = false;
  while (busy_ && PQisBusy(connection_) == 0) {
    PGresult* const result = PQgetResult(connection_);
    // A second null means that libpq expects nothing more, so the pipeline would never end.
    if (result == nullptr && after_null) return WhyBroken();
    after_null = result == nullptr;
    if (result == nullptr) {
      busy_ = pipelined_ > 0;
      continue;
    }
    Rows rows(result);
    if (PQresultStatus(result) == PGRES_PIPELINE_SYNC) {
      EndPipelinedStatement();
    } else if (PQresultStatus(result) == PGRES_FATAL_ERROR) {
      result_ = StatusOfError(result);
    } else {
      result_ = std::move(rows);
    }
  }
  while (PGnotify* const notification = PQnotifies(connection_)) {
    PQfreemem(notification);
    notified_ = true;
  }
  if (!broken_.ok() || PQstatus(connection_) != CONNECTION_OK) return WhyBroken();
  return busy_ ? std::nullopt : std::exchange(result_, std::nullopt);
}

absl::StatusOr<Rows> Connection::Wait(absl::Duration timeout) {
  const MachineClock clock;
  const BootTime deadline = clock.Now() + timeout;
  while (true) {
    if (std::optional<absl::StatusOr<Rows>> result = Receive()) return *std::move(result);
    const int64_t left_ms = absl::ToInt64Milliseconds(deadline - clock.Now());
    if (left_ms <= 0) return NoResponse(timeout);
    pollfd ready{socket(), static_cast<int16_t>(has_output_ ? POLLIN | POLLOUT : POLLIN), 0};
    poll(&ready, 1, static_cast<int>(left_ms));
  }
}

absl::StatusOr<Rows> Connection::Run(const Statement& statement, absl::Duration timeout) {
  Send(statement);
  return Wait(timeout);
}

absl::Status Connection::Prepare(const std::string& sql, absl::Duration timeout) {
  if (prepared_.contains(sql)) return absl::OkStatus();
  const std::string name = absl::StrCat("holdfast_", prepared_.size());
  if (PQsendPrepare(connection_, name.c_str(), sql.c_str(), 0, nullptr) == 0) return WhyBroken();
  busy_ = true;
  prepared_.emplace(sql, name);
  return Wait(timeout).status();
}

std::string Connection::server() const {
  return absl::StrCat(PQhost(connection_), ":", PQport(connection_));
}

}  // namespace holdfast::postgres
