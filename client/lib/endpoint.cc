// SPDX-License-Identifier: Apache-2.0
#include "client/lib/endpoint.h"

#include <grpcpp/create_channel.h>
#include <grpcpp/security/credentials.h>

#include <algorithm>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "client/lib/bearer_token.h"
#include "src/base/clock.h"
#include "src/base/pem.h"
#include "src/base/status.h"
#include "src/files/small_file.h"

namespace holdfast::client {
namespace {

constexpr int kMaxResponseBytes = 64 << 20;

bool IsHostAndPort(absl::string_view address) {
  const size_t colon = address.rfind(':');
  uint32_t port = 0;
  if (colon == absl::string_view::npos || colon == 0) return false;
  if (!absl::SimpleAtoi(address.substr(colon + 1), &port) || port == 0 || port > 65535)
    return false;
  const absl::string_view host = address.substr(0, colon);
  const bool bracketed = host.size() > 2 && host.front() == '[' && host.back() == ']';
  return bracketed || host.find_first_of(":/ []") == absl::string_view::npos;
}

bool IsUnixPath(absl::string_view address) { return !SocketPathOf(address).empty(); }

// A target has one address family, so beside IPv6 addresses those of IPv4 take their mapped form.
std::string TargetOf(const std::vector<std::string>& ips, absl::string_view address) {
  if (ips.empty()) return std::string(address);
  const absl::string_view port = address.substr(address.rfind(':'));
  const auto is_ipv6 = [](const std::string& ip) { return absl::StrContains(ip, ':'); };
  const bool has_ipv6 = std::ranges::any_of(ips, is_ipv6);
  const auto append = [&](std::string* out, const std::string& ip) {
    if (!has_ipv6) return absl::StrAppend(out, ip, port);
    absl::StrAppend(out, is_ipv6(ip) ? "[" : "[::ffff:", absl::StrReplaceAll(ip, {{"%", "%25"}}),
                    "]", port);
  };
  return absl::StrCat(has_ipv6 ? "ipv6:" : "ipv4:", absl::StrJoin(ips, ",", append));
}

bool IsLoopback(absl::string_view address) {
  const absl::string_view host = address.substr(0, address.rfind(':'));
  if (host == "localhost" || host == "[::1]") return true;
  const std::vector<absl::string_view> parts = absl::StrSplit(host, '.');
  const auto is_byte = [](absl::string_view part) {
    uint32_t byte = 0;
    return absl::SimpleAtoi(part, &byte) && byte < 256 && part == absl::StrCat(byte);
  };
  return parts.size() == 4 && parts[0] == "127" && std::all_of(parts.begin(), parts.end(), is_byte);
}

absl::StatusOr<PemFile> Read(const char* option, const std::string& path) {
  PemFile read{absl::StrCat(option, "=", path), ""};
  absl::StatusOr<std::string> text = ReadSmallFile(path);
  if (!text.ok()) {
    return Fail(Reason::kInvalidField, "",
                absl::StrCat(read.where, ": cannot read the file: ", text.status().message()));
  }
  read.text = *std::move(text);
  return read;
}

absl::Status AddIdentity(const TlsOptions& tls, grpc::SslCredentialsOptions& to) {
  if (tls.cert.empty() || tls.key.empty()) {
    return Fail(Reason::kInvalidField, "", "--tls-cert and --tls-key must be set together");
  }
  const absl::StatusOr<PemFile> certificate = Read("--tls-cert", tls.cert);
  if (!certificate.ok()) return certificate.status();
  const absl::StatusOr<PemFile> key = Read("--tls-key", tls.key);
  if (!key.ok()) return key.status();
  to.pem_cert_chain = certificate->text;
  to.pem_private_key = key->text;
  return CheckIdentity(*certificate, *key);
}

absl::StatusOr<std::shared_ptr<grpc::ChannelCredentials>> Credentials(const TlsOptions& tls) {
  const bool has_identity = !tls.cert.empty() || !tls.key.empty();
  if (tls.ca.empty() && !has_identity) return grpc::InsecureChannelCredentials();
  if (tls.ca.empty()) {
    return Fail(Reason::kInvalidField, "",
                "--tls-cert and --tls-key need --tls-ca, the CA bundle used to verify the daemon");
  }
  const absl::StatusOr<PemFile> authorities = Read("--tls-ca", tls.ca);
  absl::Status status = authorities.ok() ? CheckAuthorities(*authorities) : authorities.status();
  grpc::SslCredentialsOptions options;
  if (status.ok() && has_identity) status = AddIdentity(tls, options);
  if (!status.ok()) return status;
  options.pem_root_certs = authorities->text;
  return grpc::SslCredentials(options);
}

}  // namespace

absl::StatusOr<std::shared_ptr<grpc::Channel>> Connect(absl::string_view address,
                                                       const TlsOptions& tls,
                                                       const AuthOptions& auth,
                                                       absl::Duration handshake_timeout) {
  return ConnectVia({}, address, tls, auth, handshake_timeout);
}

absl::string_view SocketPathOf(absl::string_view address) {
  if (!absl::ConsumePrefix(&address, "unix:")) return {};
  absl::ConsumePrefix(&address, "//");
  return address.size() > 1 && address.front() == '/' ? address : absl::string_view();
}

bool IsLocal(absl::string_view address) { return IsUnixPath(address) || IsLoopback(address); }

bool HasHostName(absl::string_view address) {
  return IsHostAndPort(address) && address.front() != '[' &&
         address.find_first_not_of("0123456789.:") != absl::string_view::npos;
}

absl::StatusOr<std::shared_ptr<grpc::Channel>> ConnectVia(const std::vector<std::string>& ips,
                                                          absl::string_view address,
                                                          const TlsOptions& tls,
                                                          const AuthOptions& auth,
                                                          absl::Duration handshake_timeout) {
  if (!IsUnixPath(address) && !IsHostAndPort(address)) {
    return Fail(Reason::kInvalidField, "address",
                absl::StrCat("'", address, "' is not a valid address; use HOST:PORT, such as ",
                             kDefaultAddress, ", or unix:///path"));
  }
  grpc::ChannelArguments arguments;
  // A proxy that the environment names is for the web, not for the daemon next door.
  arguments.SetInt(GRPC_ARG_ENABLE_HTTP_PROXY, 0);
  // gRPC would share the connection, and the pause after a failed one, with earlier channels to the
  // same address: who comes back to it may be meant for another daemon.
  arguments.SetInt(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL, 1);
  // With its retry filter, gRPC 1.51 may never finish a call that gets a proxy's error page, even
  // after a cancellation.
  arguments.SetInt(GRPC_ARG_ENABLE_RETRIES, 0);
  arguments.SetMaxReceiveMessageSize(kMaxResponseBytes);
  if (HasHostName(address)) {
    // Despite its name, this is gRPC's timeout for one address, up to the HTTP/2 settings.
    arguments.SetInt(GRPC_ARG_MIN_RECONNECT_BACKOFF_MS,
                     static_cast<int>(absl::ToInt64Milliseconds(handshake_timeout)));
  }
  if (!tls.server_name.empty()) {
    arguments.SetSslTargetNameOverride(tls.server_name);
  } else if (!ips.empty()) {
    arguments.SetString(GRPC_ARG_DEFAULT_AUTHORITY, std::string(address));
  }
  const absl::StatusOr<std::shared_ptr<grpc::ChannelCredentials>> credentials =
      Credentials(IsUnixPath(address) ? TlsOptions() : tls);
  if (!credentials.ok()) return credentials.status();
  std::vector<InterceptorFactory> interceptors;
  if (!auth.token.empty() || !auth.token_file.empty()) {
    if (tls.ca.empty() && !IsUnixPath(address) && !IsLoopback(address)) {
      return Fail(Reason::kInvalidField, "token",
                  absl::StrCat("a bearer token for ", address, " requires TLS"));
    }
    absl::StatusOr<InterceptorFactory> bearer = BearerTokenInterceptor(auth);
    if (!bearer.ok()) return bearer.status();
    interceptors.push_back(*std::move(bearer));
  }
  return grpc::experimental::CreateCustomChannelWithInterceptors(
      TargetOf(ips, address), *credentials, arguments, std::move(interceptors));
}

absl::Duration HandshakeTimeout(size_t failures) { return absl::Seconds(1 << (failures % 4)); }

grpc_connectivity_state AwaitConnection(grpc::Channel& channel, absl::Duration timeout,
                                        const std::stop_token& stop) {
  constexpr int64_t kStepMillis = 50;  // gRPC cannot cancel this wait
  const BootTime deadline = MachineClock().Now() + timeout;
  while (true) {
    const grpc_connectivity_state state = channel.GetState(/*try_to_connect=*/true);
    const bool settled = state != GRPC_CHANNEL_IDLE && state != GRPC_CHANNEL_CONNECTING;
    if (settled || stop.stop_requested() || MachineClock().Now() >= deadline) return state;
    channel.WaitForStateChange(state, gpr_time_from_millis(kStepMillis, GPR_TIMESPAN));
  }
}

}  // namespace holdfast::client
