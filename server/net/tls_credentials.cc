// SPDX-License-Identifier: Apache-2.0
#include "server/net/tls_credentials.h"

#include <grpc/grpc.h>
#include <grpc/grpc_security.h>
#include <grpcpp/version_info.h>

namespace holdfast::server {
namespace {

grpc_ssl_client_certificate_request_type ClientAuthOf(const TlsFiles& files) {
  if (files.requires_clients()) return GRPC_SSL_REQUEST_AND_REQUIRE_CLIENT_CERTIFICATE_AND_VERIFY;
  return files.asks_clients() ? GRPC_SSL_REQUEST_CLIENT_CERTIFICATE_AND_VERIFY
                              : GRPC_SSL_DONT_REQUEST_CLIENT_CERTIFICATE;
}

// gRPC has this in its C interface only.
class Reloading final : public grpc::ServerCredentials {
 public:
#if GRPC_CPP_VERSION_MINOR >= 64  // the base class owns the credentials
  explicit Reloading(const TlsFiles& files)
      : ServerCredentials(Create(files, this)), files_(files) {}

 private:
#else
  explicit Reloading(const TlsFiles& files) : credentials_(Create(files, this)), files_(files) {}
  ~Reloading() override { grpc_server_credentials_release(credentials_); }

  void SetAuthMetadataProcessor(
      const std::shared_ptr<grpc::AuthMetadataProcessor>& /*processor*/) override {}

 private:
  int AddPortToServer(const std::string& address, grpc_server* server) override {
    return grpc_server_add_http2_port(server, address.c_str(), credentials_);
  }

  grpc_server_credentials* const credentials_;
#endif

  static grpc_server_credentials* Create(const TlsFiles& files, Reloading* self) {
    return grpc_ssl_server_credentials_create_with_options(
        grpc_ssl_server_credentials_create_options_using_config_fetcher(ClientAuthOf(files),
                                                                        &Reloading::Fetch, self));
  }

  // Before the first connection and each one after it, never two at a time.
  static grpc_ssl_certificate_config_reload_status Fetch(
      void* data, grpc_ssl_server_certificate_config** config) {
    auto& self = *static_cast<Reloading*>(data);
    const std::shared_ptr<const TlsIdentity> current = self.files_.current();
    if (current == self.given_) return GRPC_SSL_CERTIFICATE_CONFIG_RELOAD_UNCHANGED;
    const grpc_ssl_pem_key_cert_pair pair = {current->key.text.c_str(),
                                             current->certificate.text.c_str()};
    // gRPC insists on authorities, also where it asks nobody for a certificate.
    const PemFile& authorities =
        self.files_.asks_clients() ? current->client_authorities : current->certificate;
    *config = grpc_ssl_server_certificate_config_create(authorities.text.c_str(), &pair, 1);
    self.given_ = current;
    return GRPC_SSL_CERTIFICATE_CONFIG_RELOAD_NEW;
  }

  const TlsFiles& files_;
  std::shared_ptr<const TlsIdentity> given_;
};

}  // namespace

std::shared_ptr<grpc::ServerCredentials> TlsCredentials(const TlsFiles& files) {
  return std::make_shared<Reloading>(files);
}

}  // namespace holdfast::server
