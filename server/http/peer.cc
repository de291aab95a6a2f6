// SPDX-License-Identifier: Apache-2.0
#include "server/http/peer.h"

#include <arpa/inet.h>
#include <gnutls/x509.h>

#include <memory>
#include <string>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "server/front/peer_credentials.h"
#include "server/net/client_socket.h"
#include "server/net/unix_peers.h"
#include "src/base/limits.h"
#include "src/base/status.h"

namespace holdfast::server {
namespace {

CertificateSubject SubjectOf(gnutls_x509_crt_t certificate) {
  CertificateSubject subject;
  char name[limits::kMaxKeyBytes + 1];
  for (unsigned i = 0;; ++i) {
    size_t size = sizeof name;
    const int kind = gnutls_x509_crt_get_subject_alt_name(certificate, i, name, &size, nullptr);
    if (kind < 0 && kind != GNUTLS_E_SHORT_MEMORY_BUFFER) break;
    if (kind == GNUTLS_SAN_URI) subject.uris.emplace_back(name, size);
    if (kind == GNUTLS_SAN_URI || kind == GNUTLS_SAN_DNSNAME || kind == GNUTLS_SAN_RFC822NAME) {
      subject.alternative_names.emplace_back(name, size);
    } else if (kind == GNUTLS_SAN_IPADDRESS &&
               (size == sizeof(in_addr) || size == sizeof(in6_addr))) {
      char text[INET6_ADDRSTRLEN] = {};
      inet_ntop(size == sizeof(in_addr) ? AF_INET : AF_INET6, name, text, sizeof text);
      subject.alternative_names.emplace_back(text);
    }
  }
  size_t size = sizeof name;
  if (gnutls_x509_crt_get_dn_by_oid(certificate, GNUTLS_OID_X520_COMMON_NAME, 0, 0, name, &size) ==
      0) {
    // GnuTLS escapes punctuation as in a distinguished name.
    std::string& common = subject.common_names.emplace_back();
    for (size_t i = 0; i < size; ++i) {
      if (name[i] == '\\' && i + 1 < size) ++i;
      common.push_back(name[i]);
    }
  }
  return subject;
}

bool HasTrustedCertificate(gnutls_session_t tls) {
  unsigned char purpose[] = GNUTLS_KP_TLS_WWW_CLIENT;
  gnutls_typed_vdata_st check = {GNUTLS_DT_KEY_PURPOSE_OID, purpose, 0};
  unsigned problems = 0;
  return gnutls_certificate_verify_peers(tls, &check, 1, &problems) == 0 && problems == 0;
}

absl::StatusOr<CertificateSubject> VerifiedSubject(gnutls_session_t tls, bool required) {
  unsigned length = 0;
  const gnutls_datum_t* const chain = gnutls_certificate_get_peers(tls, &length);
  if (chain == nullptr || length == 0) {
    if (!required) return CertificateSubject();
    return Fail(Reason::kUnauthenticated, "", "this daemon requires a client certificate");
  }
  absl::StatusOr<CertificateSubject> subject =
      Fail(Reason::kUnauthenticated, "",
           "the client certificate has expired, is not meant for clients, or was not issued by "
           "--tls-client-ca");
  gnutls_x509_crt_t certificate = nullptr;
  if (!HasTrustedCertificate(tls) || gnutls_x509_crt_init(&certificate) != 0) return subject;
  if (gnutls_x509_crt_import(certificate, chain, GNUTLS_X509_FMT_DER) == 0)
    subject = SubjectOf(certificate);
  gnutls_x509_crt_deinit(certificate);
  return subject;
}

}  // namespace

absl::StatusOr<PeerCredentials> IdentifyHttpPeer(int socket, gnutls_session_t tls,
                                                 bool requires_certificate) {
  int family = AF_UNSPEC;
  socklen_t size = sizeof family;
  getsockopt(socket, SOL_SOCKET, SO_DOMAIN, &family, &size);
  if (std::optional<UnixPeer> local = family == AF_UNIX ? UnixPeerOf(socket) : std::nullopt) {
    return PeerCredentialsOf(*std::move(local));
  }
  const std::shared_ptr<ClientSocket> tcp = ClientSocket::Of(socket);
  if (tcp == nullptr) return Fail(Reason::kCancelled, "", "the connection is closed");
  std::string address =
      absl::StrCat(absl::StartsWith(tcp->peer(), "[") ? "ipv6:" : "ipv4:", tcp->peer());
  if (tls == nullptr) return PeerCredentialsOf(std::move(address), /*tls=*/false, {});
  absl::StatusOr<CertificateSubject> subject = VerifiedSubject(tls, requires_certificate);
  if (!subject.ok()) return subject.status();
  return PeerCredentialsOf(std::move(address), /*tls=*/true, *std::move(subject));
}

}  // namespace holdfast::server
