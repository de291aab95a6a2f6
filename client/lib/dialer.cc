// SPDX-License-Identifier: Apache-2.0
#include "client/lib/dialer.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_split.h"
#include "client/lib/backoff.h"
#include "client/lib/client.h"
#include "client/lib/convert.h"
#include "client/lib/stop.h"
#include "src/base/status.h"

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

size_t Dialer::PassLength() const {
  size_t most_ips = 1;
  for (const std::string& each : options_.addresses) {
    if (HasHostName(each)) most_ips = std::max(most_ips, resolver_.Count(each));
  }
  // In the first cycle gRPC chooses the IP address.
  return options_.addresses.size() * (most_ips > 1 ? most_ips + 1 : 1);
}

bool Dialer::MayHaveAlternatives() const {
  return options_.addresses.size() > 1 || HasHostName(address(0));
}

bool Dialer::IsServing(size_t turn, const std::stop_token& stop) const {
  const auto channel = Channel(turn, 0);
  return channel.ok() && Client(*channel, AttemptTimeout()).IsServing(stop).value_or(false);
}

std::optional<DialedChannel> Dialer::FindServing(size_t turn, const std::stop_token& stop) const {
  const size_t length = PassLength();
  if (length == 1) return std::nullopt;
  for (const size_t end = turn + length; turn < end && !stop.stop_requested(); ++turn) {
    const auto channel = Channel(turn, 0);
    if (channel.ok() && Client(*channel, AttemptTimeout()).IsServing(stop).value_or(false)) {
      return DialedChannel{*channel, address(turn)};
    }
  }
  return std::nullopt;
}

absl::StatusOr<std::shared_ptr<grpc::Channel>> Dialer::Dial(size_t turn) {
  return Channel(turn, dials_++ / options_.addresses.size());
}

absl::StatusOr<std::shared_ptr<grpc::Channel>> Dialer::Channel(size_t turn, size_t failures) const {
  const size_t round = turn / options_.addresses.size();
  std::vector<std::string> ips;
  if (round > 0 && HasHostName(address(turn))) ips = resolver_.Rotated(address(turn), round);
  auto channel = ConnectVia(ips, address(turn), options_.tls, options_.auth,
                            std::max(HandshakeTimeout(failures), options_.min_handshake_timeout));
  if (channel.ok()) ever_dialed_ = true;
  return channel;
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
  DialOptions for_resumes = options_;
  for_resumes.min_handshake_timeout = absl::ZeroDuration();
  session.reconnect = [dialer = std::make_shared<Dialer>(std::move(for_resumes), resolver_),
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

absl::Duration Dialer::CallConnectTimeout(size_t turn) const {
  const bool is_last = turn + 1 == options_.addresses.size();
  return std::max(AttemptTimeout(), is_last ? options_.last_address_timeout : absl::ZeroDuration());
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
  absl::Status failure;
  size_t responded = 0;  // the last try that a daemon refused
  for (size_t tries = 1;; ++tries) {
    absl::Status status = attempt();
    if (!IsOutage(status)) return status;
    if (ReasonOf(status) != Reason::kUnspecified) responded = tries;
    if (responded == 0 || responded == tries || tries - responded >= options_.addresses.size()) {
      failure = std::move(status);
    }
    if (tries < options_.addresses.size()) continue;
    const absl::Duration period = policy ? policy(failure) : absl::ZeroDuration();
    const absl::Duration remaining = period - (MachineClock().Now() - start);
    if (remaining <= absl::ZeroDuration()) {
      if (tries >= PassLength()) return failure;
      continue;
    }
    if (!backoff.has_value()) backoff.emplace();
    Pause(std::min(backoff->Next(), remaining), stop);
  }
}

}  // namespace holdfast::client
