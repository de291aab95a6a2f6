// SPDX-License-Identifier: Apache-2.0
#include "src/store/etcd/etcd_channel.h"

#include <grpcpp/create_channel.h>
#include <grpcpp/security/credentials.h>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "src/base/pem.h"
#include "src/store/url.h"

namespace holdfast::etcd {
namespace {

// Room for a few records of the maximum size. A listing that exceeds it retries with fewer.
constexpr int kMaxResponseBytes = 32 << 20;

absl::StatusOr<std::shared_ptr<grpc::ChannelCredentials>> Credentials(const EtcdUrl& url) {
  if (!url.tls) return grpc::InsecureChannelCredentials();
  grpc::SslCredentialsOptions options;
  if (!url.ca_file.empty()) {
    const absl::StatusOr<PemFile> authorities = ReadUrlFile("cacert", url.ca_file);
    if (!authorities.ok()) return authorities.status();
    if (absl::Status status = CheckAuthorities(*authorities); !status.ok()) return status;
    options.pem_root_certs = authorities->text;
  }
  if (!url.cert_file.empty()) {
    const absl::StatusOr<PemFile> certificate = ReadUrlFile("cert", url.cert_file);
    if (!certificate.ok()) return certificate.status();
    const absl::StatusOr<PemFile> key = ReadUrlFile("key", url.key_file);
    if (!key.ok()) return key.status();
    if (absl::Status status = CheckIdentity(*certificate, *key); !status.ok()) return status;
    options.pem_cert_chain = certificate->text;
    options.pem_private_key = key->text;
  }
  return grpc::SslCredentials(options);
}

}  // namespace

absl::StatusOr<std::shared_ptr<grpc::Channel>> MakeChannel(const EtcdUrl& url,
                                                           const std::string& server,
                                                           const std::string& address) {
  const auto credentials = Credentials(url);
  if (!credentials.ok()) return credentials.status();
  grpc::ChannelArguments arguments;
  // An HTTP proxy in the environment is not meant for the store.
  arguments.SetInt(GRPC_ARG_ENABLE_HTTP_PROXY, 0);
  arguments.SetInt(GRPC_ARG_SERVICE_CONFIG_DISABLE_RESOLUTION, 1);
  // The service decides about retries, and needs a new connection for each channel.
  arguments.SetInt(GRPC_ARG_ENABLE_RETRIES, 0);
  arguments.SetInt(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL, 1);
  arguments.SetMaxReceiveMessageSize(kMaxResponseBytes);
  std::string target = absl::StrCat("dns:///", server);
  if (!address.empty()) {
    arguments.SetString(GRPC_ARG_DEFAULT_AUTHORITY, server);  // TLS still verifies the name
    const std::string port = server.substr(server.rfind(':'));
    target = absl::StrContains(address, ':') ? absl::StrCat("ipv6:[", address, "]", port)
                                             : absl::StrCat("ipv4:", address, port);
  }
  return grpc::CreateCustomChannel(target, *credentials, arguments);
}

absl::StatusOr<Login> ReadLogin(const EtcdUrl& url) {
  Login login{url.user, url.password};
  absl::Status status = ReadLoginFile("user_file", url.user_file, &login.user);
  if (status.ok()) status = ReadLoginFile("password_file", url.password_file, &login.password);
  if (!status.ok()) return status;
  return login;
}

}  // namespace holdfast::etcd
