// SPDX-License-Identifier: Apache-2.0
#include "client/cli/common/connection.h"

#include <filesystem>
#include "client/lib/client.h"

#include "absl/strings/strip.h"
#include "client/lib/transport_failure.h"
#include "src/base/status.h"

namespace holdfast::cli {

absl::StatusOr<client::DialOptions> DialerOptions(const GlobalOptions& global) {
  client::DialOptions options{.addresses = client::SplitAddresses(global.address),
                              .tls = global.tls,
                              .auth = global.auth,
                              .min_handshake_timeout = absl::Seconds(4),
                              .last_address_timeout = absl::Seconds(10)};
  absl::string_view path = global.address;
  std::error_code error;
  if (absl::ConsumePrefix(&path, "unix://") && std::filesystem::exists(std::string(path), error)) {
    options.addresses = {global.address};  // a path may contain a comma
  }
  if (options.addresses.size() > 1) {
    if (absl::Status valid = client::Dialer(options).Validate(); !valid.ok()) return valid;
  }
  return options;
}

absl::StatusOr<std::unique_ptr<Daemons>> DaemonsOf(const GlobalOptions& global) {
  auto options = DialerOptions(global);
  if (!options.ok()) return options.status();
  return std::make_unique<Daemons>(*std::move(options));
}

absl::StatusOr<std::shared_ptr<grpc::Channel>> Connect(const GlobalOptions& global,
                                                       std::string* address) {
  const auto options = DialerOptions(global);
  if (!options.ok()) return options.status();
  const client::Dialer dialer(*options);
  size_t turn = 0;
  auto channel = dialer.DialFirstReady(turn);
  if (address != nullptr) *address = dialer.address(turn);
  return channel;
}

absl::StatusOr<std::shared_ptr<grpc::Channel>> ConnectToServing(const GlobalOptions& global,
                                                                std::string* address) {
  const auto options = DialerOptions(global);
  if (!options.ok()) return options.status();
  const auto serving = client::Dialer(*options).FindServing(0);
  if (!serving.has_value()) return Connect(global, address);
  if (address != nullptr) *address = serving->address;
  return serving->channel;
}

std::string GracePeriodOf(const std::shared_ptr<grpc::Channel>& channel, const std::string& ns,
                          const std::string& prefix) {
  client::Client client(channel);
  if (client.IsServing().value_or(true)) return "";
  v1::InspectRequest request;
  request.set_namespace_(ns);
  request.set_key(prefix.empty() ? "holdfast-ping" : prefix);
  const v1::InspectResponse response = client.Inspect(request).value_or(v1::InspectResponse());
  for (const v1::Blocker& blocker : response.state().blockers()) {
    if (blocker.kind() == v1::BLOCKER_KIND_GRACE_PERIOD) return blocker.message();
  }
  return "";
}

bool MayBeStarting(const absl::Status& status) {
  const client::TransportFailure failure = client::TransportFailureOf(status);
  return ReasonOf(status) == Reason::kDraining ||
         failure == client::TransportFailure::kNoListener ||
         failure == client::TransportFailure::kNoResponse;
}

}  // namespace holdfast::cli
