// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/net/tls.h"

#include <arpa/inet.h>
#include <hiredis/hiredis.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <sys/stat.h>

#include "absl/strings/str_cat.h"
#include "build_features.h"
#include "src/base/status.h"
#include "src/store/redis/net/unreachable.h"
#include "src/store/url.h"

#if HOLDFAST_WITH_REDIS_TLS
#include <hiredis/hiredis_ssl.h>
#endif

namespace holdfast::redis {
namespace {

std::string OpenSslError() {
  char text[256];
  ERR_error_string_n(ERR_get_error(), text, sizeof text);
  ERR_clear_error();
  return text;
}

bool IsIpAddress(const std::string& host) {
  unsigned char buffer[sizeof(in6_addr)];
  return inet_pton(AF_INET, host.c_str(), buffer) == 1 ||
         inet_pton(AF_INET6, host.c_str(), buffer) == 1;
}

std::string FileVersions(const RedisUrl& url) {
  std::string versions;
  for (const std::string* path : {&url.ca_file, &url.cert_file, &url.key_file}) {
    struct stat file {};
    if (stat(path->c_str(), &file) != 0) continue;
    absl::StrAppend(&versions, file.st_ino, ":", file.st_ctim.tv_sec, ".", file.st_ctim.tv_nsec,
                    " ");
  }
  return versions;
}

// Accepts a certificate that names the announced hostname, sent as SNI, in place of the address.
int VerifyAddressOrHostname(int verified, X509_STORE_CTX* store) {
  if (verified == 1 || X509_STORE_CTX_get_error(store) != X509_V_ERR_IP_ADDRESS_MISMATCH)
    return verified;
  const auto* ssl =
      static_cast<SSL*>(X509_STORE_CTX_get_ex_data(store, SSL_get_ex_data_X509_STORE_CTX_idx()));
  const char* const name = SSL_get_servername(ssl, TLSEXT_NAMETYPE_host_name);
  if (name == nullptr || X509_check_host(X509_STORE_CTX_get0_cert(store), name, 0, 0, nullptr) != 1)
    return 0;
  X509_STORE_CTX_set_error(store, X509_V_OK);
  return 1;
}

absl::Status LoadFiles(SSL_CTX* ctx, const RedisUrl& url) {
  const auto unusable = [](absl::string_view option, const std::string& file) {
    return Fail(Reason::kInvalidField, "store",
                absl::StrCat("store URL: ", option, " ", file, ": ", OpenSslError()));
  };
  absl::Status bounded = CheckFileLimits("cacert", url.ca_file);
  if (bounded.ok()) bounded = CheckFileLimits("cert", url.cert_file);
  if (bounded.ok()) bounded = CheckFileLimits("key", url.key_file);
  if (!bounded.ok()) return bounded;
  if (url.ca_file.empty()) {
    SSL_CTX_set_default_verify_paths(ctx);
  } else if (SSL_CTX_load_verify_locations(ctx, url.ca_file.c_str(), nullptr) != 1) {
    return unusable("cacert", url.ca_file);
  }
  if (url.cert_file.empty()) return absl::OkStatus();
  if (SSL_CTX_use_certificate_chain_file(ctx, url.cert_file.c_str()) != 1) {
    return unusable("cert", url.cert_file);
  }
  if (SSL_CTX_use_PrivateKey_file(ctx, url.key_file.c_str(), SSL_FILETYPE_PEM) != 1) {
    return unusable("key", url.key_file);
  }
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<std::unique_ptr<TlsContext>> TlsContext::Create(const RedisUrl& url) {
  SSL_CTX* ctx = SSL_CTX_new(TLS_client_method());
  if (ctx == nullptr) return Fail(Reason::kStoreError, "", OpenSslError());
  std::unique_ptr<TlsContext> owner(new TlsContext(ctx));
  owner->file_versions_ = FileVersions(url);
  SSL_CTX_set_min_proto_version(ctx, TLS1_2_VERSION);
  SSL_CTX_set_verify(ctx, SSL_VERIFY_PEER, VerifyAddressOrHostname);
  SSL_CTX_set_mode(ctx, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
  absl::Status status = LoadFiles(ctx, url);
  if (!status.ok()) return status;
  return owner;
}

TlsContext::~TlsContext() { SSL_CTX_free(ctx_); }

void TlsContext::Prepare(const RedisUrl& server) {
  host_ = server.host;
  hostname_ = server.hostname;
  if (FileVersions(server) == file_versions_) return;
  const auto reloaded = Create(server);
  if (!reloaded.ok()) return;
  std::swap(ctx_, (*reloaded)->ctx_);
  file_versions_ = (*reloaded)->file_versions_;
}

std::string TakeTlsError() {
  const auto code = ERR_peek_last_error();
  const char* const reason = code == 0 ? nullptr : ERR_reason_error_string(code);
  ERR_clear_error();
  return reason == nullptr ? "" : reason;
}

absl::Status TlsContext::Begin(redisContext* context) const {
  SSL* ssl = SSL_new(ctx_);
  if (ssl == nullptr) return Fail(Reason::kStoreError, "", OpenSslError());
  if (IsIpAddress(host_)) {
    X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(ssl), host_.c_str());
    if (!hostname_.empty()) SSL_set_tlsext_host_name(ssl, hostname_.c_str());
  } else {
    SSL_set1_host(ssl, host_.c_str());
    SSL_set_tlsext_host_name(ssl, host_.c_str());
  }
#if HOLDFAST_WITH_REDIS_TLS  // without it, the store factory refuses TLS URLs
  if (redisInitiateSSL(context, ssl) == REDIS_OK) return absl::OkStatus();  // which owns `ssl` now
#endif
  SSL_free(ssl);
  return Fail(Reason::kStoreUnreachable, "", WhyNoTls(context->errstr));
}

}  // namespace holdfast::redis
