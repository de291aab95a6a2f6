// SPDX-License-Identifier: Apache-2.0
#include "server/process/system_files.h"

#include <openssl/x509.h>
#include <unistd.h>

#include <cstdlib>

namespace holdfast::server {
namespace {

constexpr const char* kCaBundles[] = {
    "/etc/ssl/certs/ca-certificates.crt",                 // Debian, Ubuntu, Arch, Gentoo
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",  // RHEL, Fedora, Amazon Linux
    "/etc/pki/tls/certs/ca-bundle.crt",                   // their traditional name for it
    "/etc/ssl/ca-bundle.pem",                             // SUSE
    "/etc/ssl/cert.pem",
};

void UseSystemCaBundle() {
  const char* const variable = X509_get_default_cert_file_env();
  if (std::getenv(variable) != nullptr || std::getenv(X509_get_default_cert_dir_env()) != nullptr ||
      access(X509_get_default_cert_file(), R_OK) == 0) {
    return;
  }
  for (const char* const bundle : kCaBundles) {
    if (access(bundle, R_OK) != 0) continue;
    setenv(variable, bundle, /*replace=*/0);
    return;
  }
}

}  // namespace

void UseSystemFiles() {
  UseSystemCaBundle();
  if (access("/etc/postgresql-common/pg_service.conf", R_OK) == 0) {
    setenv("PGSYSCONFDIR", "/etc/postgresql-common", /*replace=*/0);
  }
}

}  // namespace holdfast::server
