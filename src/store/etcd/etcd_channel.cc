// SPDX-License-Identifier: Apache-2.0
#include "src/store/etcd/etcd_channel.h"

#include <grpcpp/create_channel.h>
#include <grpcpp/security/credentials.h>

#include <fstream>

#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "src/base/pem.h"

namespace holdfast::etcd {
namespace {

constexpr size_t kMaxFileBytes = size_t{1} << 20;
// A few records of the largest size; a listing that has more asks for fewer.
constexpr int kMostBytesOfAnswer = 32 << 20;
constexpr int kPingMillis = 10'000;  // etcd refuses more than one in 5 s
constexpr int kPingLimitMillis = 3'000;

absl::StatusOr<PemFile> Read(absl::string_view option, const std::string& path) {
  PemFile read{absl::StrCat("store URL: ", option, " file ", path), ""};
  std::ifstream file(path, std::ios::binary);
  read.text.resize(kMaxFileBytes + 1);
  file.read(read.text.data(), static_cast<std::streamsize>(read.text.size()));
  read.text.resize(static_cast<size_t>(file.gcount()));
  if (file.bad() || read.text.empty() || read.text.size() > kMaxFileBytes) {
    return absl::InvalidArgumentError(
        absl::StrCat(read.where, ": it is unreadable, empty or too large"));
  }
  return read;
}

absl::Status ReadLine(absl::string_view option, const std::string& path, std::string* to) {
  if (path.empty()) return absl::OkStatus();
  const absl::StatusOr<PemFile> read = Read(option, path);
  if (!read.ok()) return read.status();
  absl::string_view line = read->text;
  absl::ConsumeSuffix(&line, "\n");
  absl::ConsumeSuffix(&line, "\r");
  *to = std::string(line);
  return absl::OkStatus();
}

absl::StatusOr<std::shared_ptr<grpc::ChannelCredentials>> Credentials(const EtcdUrl& url) {
  if (!url.tls) return grpc::InsecureChannelCredentials();
  grpc::SslCredentialsOptions options;
  if (!url.ca_file.empty()) {
    const absl::StatusOr<PemFile> authorities = Read("cacert", url.ca_file);
    if (!authorities.ok()) return authorities.status();
    if (absl::Status status = CheckAuthorities(*authorities); !status.ok()) return status;
    options.pem_root_certs = authorities->text;
  }
  if (!url.cert_file.empty()) {
    const absl::StatusOr<PemFile> certificate = Read("cert", url.cert_file);
    if (!certificate.ok()) return certificate.status();
    const absl::StatusOr<PemFile> key = Read("key", url.key_file);
    if (!key.ok()) return key.status();
    if (absl::Status status = CheckIdentity(*certificate, *key); !status.ok()) return status;
    options.pem_cert_chain = certificate->text;
    options.pem_private_key = key->text;
  }
  return grpc::SslCredentials(options);
}

}  // namespace

absl::StatusOr<std::shared_ptr<grpc::Channel>> MakeChannel(const EtcdUrl& url,
                                                           const std::string& server) {
  const auto credentials = Credentials(url);
  if (!credentials.ok()) return credentials.status();
  grpc::ChannelArguments arguments;
  // A proxy that the environment names is for the web.
  arguments.SetInt(GRPC_ARG_ENABLE_HTTP_PROXY, 0);
  arguments.SetInt(GRPC_ARG_SERVICE_CONFIG_DISABLE_RESOLUTION, 1);
  // What is tried again, and where, is decided here, and with a connection of its own.
  arguments.SetInt(GRPC_ARG_ENABLE_RETRIES, 0);
  arguments.SetInt(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL, 1);
  arguments.SetInt(GRPC_ARG_KEEPALIVE_TIME_MS, kPingMillis);
  arguments.SetInt(GRPC_ARG_KEEPALIVE_TIMEOUT_MS, kPingLimitMillis);
  arguments.SetInt(GRPC_ARG_HTTP2_MAX_PINGS_WITHOUT_DATA, 0);
  arguments.SetMaxReceiveMessageSize(kMostBytesOfAnswer);
  return grpc::CreateCustomChannel(absl::StrCat("dns:///", server), *credentials, arguments);
}

absl::StatusOr<Login> ReadLogin(const EtcdUrl& url) {
  Login login{url.user, url.password};
  absl::Status status = ReadLine("user_file", url.user_file, &login.user);
  if (status.ok()) status = ReadLine("password_file", url.password_file, &login.password);
  if (!status.ok()) return status;
  return login;
}

}  // namespace holdfast::etcd
