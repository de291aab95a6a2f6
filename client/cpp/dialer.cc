// SPDX-License-Identifier: Apache-2.0
#include "client/cpp/dialer.h"

#include <algorithm>
#include <condition_variable>
#include <cstdlib>
#include <mutex>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "src/base/names.h"

namespace holdfast::client {
namespace {

void DefaultFrom(const char* variable, std::string& value) {
  const char* const text = std::getenv(variable);
  if (value.empty() && text != nullptr) value = text;
}

}  // namespace

std::vector<std::string> SplitAddresses(absl::string_view list) {
  std::vector<std::string> addresses = absl::StrSplit(list, ',');
  for (std::string& address : addresses) absl::StripAsciiWhitespace(&address);
  return addresses;
}

ClientOptions WithEnvironment(ClientOptions options) {
  if (options.addresses.empty()) {
    std::string list;
    DefaultFrom("HOLDFAST_ADDRESS", list);
    if (list.empty()) list = kDefaultAddress;
    options.addresses = SplitAddresses(list);
  }
  DefaultFrom("HOLDFAST_NAMESPACE", options.key_namespace);
  DefaultFrom("HOLDFAST_TLS_CA", options.tls_ca);
  DefaultFrom("HOLDFAST_TLS_CERT", options.tls_cert);
  DefaultFrom("HOLDFAST_TLS_KEY", options.tls_key);
  DefaultFrom("HOLDFAST_TLS_SERVER_NAME", options.tls_server_name);
  if (options.token.empty() && options.token_file.empty()) {
    DefaultFrom("HOLDFAST_AUTH_TOKEN", options.token);
    DefaultFrom("HOLDFAST_AUTH_TOKEN_FILE", options.token_file);
  }
  return options;
}

Dialer::Dialer(ClientOptions options, HostResolver resolver)
    : options_(std::move(options)), resolver_(std::move(resolver)) {}

absl::Status Dialer::Validate() const {
  if (options_.ttl.count() < 0 || options_.connect_timeout.count() <= 0 ||
      options_.reconnect_grace.count() < 0) {
    return absl::InvalidArgumentError(
        "connect_timeout must be positive, and ttl and reconnect_grace not negative");
  }
  if (options_.reconnect_grace.count() > 0 &&
      (options_.release_on_disconnect || options_.ttl.count() == 0)) {
    return absl::InvalidArgumentError(
        "reconnect_grace excludes release_on_disconnect and a ttl of 0");
  }
  absl::Status status;
  if (!options_.key_namespace.empty()) status = CheckNamespace(options_.key_namespace);
  for (size_t turn = 0; turn < options_.addresses.size(); ++turn) {
    status.Update(Channel(turn, 0).status());
  }
  return status;
}

const std::string& Dialer::address(size_t turn) const {
  return options_.addresses[turn % options_.addresses.size()];
}

absl::StatusOr<std::shared_ptr<grpc::Channel>> Dialer::Dial(size_t turn) {
  return Channel(turn, dials_++ / options_.addresses.size());
}

absl::StatusOr<std::shared_ptr<grpc::Channel>> Dialer::Channel(size_t turn, size_t failures) const {
  const size_t round = turn / options_.addresses.size();
  std::vector<std::string> ips;
  if (round > 0 && HasHostName(address(turn))) ips = resolver_.Rotated(address(turn), round);
  return ConnectVia(
      ips, address(turn),
      {options_.tls_ca, options_.tls_cert, options_.tls_key, options_.tls_server_name},
      {options_.token, options_.token_file}, HandshakeTimeout(failures));
}

absl::StatusOr<std::shared_ptr<grpc::Channel>> Dialer::DialFirstReady(size_t& turn) const {
  for (size_t left = options_.addresses.size();; ++turn) {
    auto channel = Channel(turn, /*failures=*/2);  // a handshake timeout for slow networks
    if (!channel.ok() || --left == 0 ||
        AwaitConnection(**channel, AttemptTimeout()) == GRPC_CHANNEL_READY) {
      return channel;
    }
  }
}

void Dialer::Route(size_t turn, SessionOptions& session) const {
  session.address = address(turn);
  session.open_timeout = AttemptTimeout();
  session.reconnect = [dialer = std::make_shared<Dialer>(options_, resolver_),
                       turn](const ResumeAttempt& attempt) -> absl::StatusOr<DialedChannel> {
    if (attempt.failures == 0) dialer->NoteConnected();
    auto next = dialer->Dial(turn + attempt.turn);
    if (!next.ok()) return next.status();
    return DialedChannel{*std::move(next), dialer->address(turn + attempt.turn)};
  };
}

absl::Duration Dialer::AttemptTimeout() const {
  const absl::Duration total = absl::FromChrono(options_.connect_timeout);
  return std::max(total / std::ssize(options_.addresses), std::min(total, absl::Seconds(1)));
}

absl::Duration Dialer::RetryPeriod(absl::Duration wait) const {
  return std::max(ever_connected_ ? wait : absl::ZeroDuration(),
                  absl::FromChrono(options_.connect_timeout));
}

absl::Status Dialer::WithAdvice(const absl::Status& status) const {
  if (ever_connected_ || !absl::IsUnavailable(status)) return status;
  return absl::UnavailableError(absl::StrCat(
      "no daemon at ", absl::StrJoin(options_.addresses, ", "), " (", status.message(),
      "); start one with `holdfastd`, or set HOLDFAST_ADDRESS or ClientOptions::addresses"));
}

void Pause(absl::Duration span, const std::stop_token& stop) {
  std::mutex mutex;
  std::unique_lock lock(mutex);
  std::condition_variable_any().wait_for(lock, stop, absl::ToChronoNanoseconds(span),
                                         [] { return false; });
}

}  // namespace holdfast::client
