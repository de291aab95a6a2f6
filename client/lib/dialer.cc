// SPDX-License-Identifier: Apache-2.0
#include "client/lib/dialer.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_split.h"
#include "client/lib/backoff.h"
#include "client/lib/convert.h"
#include "client/lib/stop.h"

namespace holdfast::client {

std::vector<std::string> SplitAddresses(absl::string_view list) {
  std::vector<std::string> addresses = absl::StrSplit(list, ',');
  for (std::string& address : addresses) absl::StripAsciiWhitespace(&address);
  return addresses;
}

bool IsOutage(const absl::Status& status) {
  return absl::IsUnavailable(status) || IsUnreachable(status);
}

Dialer::Dialer(DialOptions options, HostResolver resolver)
    : options_(std::move(options)), resolver_(std::move(resolver)) {}

absl::Status Dialer::Validate() const {
  absl::Status status;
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
  return ConnectVia(ips, address(turn), options_.tls, options_.auth, HandshakeTimeout(failures));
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
  const absl::Duration total = options_.connect_timeout;
  return std::max(total / std::ssize(options_.addresses), std::min(total, absl::Seconds(1)));
}

absl::Duration Dialer::RetryPeriod(absl::Duration wait) const {
  return std::max(ever_connected_ ? wait : absl::ZeroDuration(), options_.connect_timeout);
}

RetryPolicy Dialer::DefaultPolicy(absl::Duration wait) const {
  return [this, wait](const absl::Status&) { return RetryPeriod(wait); };
}

absl::Status Dialer::Retry(const std::function<absl::Status()>& attempt, const RetryPolicy& policy,
                           const std::stop_token& stop) const {
  const BootTime start = MachineClock().Now();
  std::optional<Backoff> backoff;  // seeding it is too slow for every call
  for (size_t tries = 1;; ++tries) {
    absl::Status status = attempt();
    if (!IsOutage(status)) return status;
    if (tries < options_.addresses.size()) continue;
    const absl::Duration period = policy ? policy(status) : absl::ZeroDuration();
    const absl::Duration remaining = period - (MachineClock().Now() - start);
    if (remaining <= absl::ZeroDuration()) return status;
    if (!backoff.has_value()) backoff.emplace();
    Pause(std::min(backoff->Next(), remaining), stop);
  }
}

}  // namespace holdfast::client
