// SPDX-License-Identifier: Apache-2.0
#include "client/cpp/client_options.h"

#include <cstdlib>

#include "src/base/names.h"

namespace holdfast::client {
namespace {

void DefaultFrom(const char* variable, std::string& value) {
  const char* const text = std::getenv(variable);
  if (value.empty() && text != nullptr) value = text;
}

}  // namespace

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

absl::Status CheckOptions(const ClientOptions& options) {
  if (options.ttl.count() < 0 || options.connect_timeout.count() <= 0 ||
      options.reconnect_grace.count() < 0) {
    return absl::InvalidArgumentError(
        "connect_timeout must be positive, and ttl and reconnect_grace not negative");
  }
  if (options.max_hold && options.max_hold->count() < 0) {
    return absl::InvalidArgumentError("max_hold must not be negative");
  }
  if (options.reconnect_grace.count() > 0 &&
      (options.release_on_disconnect || options.ttl.count() == 0)) {
    return absl::InvalidArgumentError(
        "reconnect_grace excludes release_on_disconnect and a ttl of 0");
  }
  return options.key_namespace.empty() ? absl::OkStatus() : CheckNamespace(options.key_namespace);
}

DialOptions DialOptionsOf(const ClientOptions& options) {
  return {.addresses = options.addresses,
          .tls = {options.tls_ca, options.tls_cert, options.tls_key, options.tls_server_name},
          .auth = {options.token, options.token_file},
          .connect_timeout = absl::FromChrono(options.connect_timeout)};
}

}  // namespace holdfast::client
