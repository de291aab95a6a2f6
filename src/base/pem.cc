// SPDX-License-Identifier: Apache-2.0
#include "src/base/pem.h"

#include <openssl/bio.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <openssl/x509.h>

#include <ctime>
#include <memory>

#include "absl/strings/str_cat.h"
#include "src/base/status.h"

namespace holdfast {
namespace {

template <auto Free>
struct Freer {
  template <typename T>
  void operator()(T* object) const {
    Free(object);
  }
};
using Bio = std::unique_ptr<BIO, Freer<BIO_free>>;
using Certificate = std::unique_ptr<X509, Freer<X509_free>>;
using Key = std::unique_ptr<EVP_PKEY, Freer<EVP_PKEY_free>>;
using Context = std::unique_ptr<SSL_CTX, Freer<SSL_CTX_free>>;

Bio Reader(absl::string_view text) {
  return Bio(BIO_new_mem_buf(text.data(), static_cast<int>(text.size())));
}

Certificate FirstCertificate(absl::string_view text) {
  return Certificate(PEM_read_bio_X509(Reader(text).get(), nullptr, nullptr, nullptr));
}

// Without this callback, OpenSSL would ask for a password at the terminal.
int NoPassword(char* /*to*/, int /*size*/, int /*writing*/, void* /*data*/) { return -1; }

// Returns this thread's latest OpenSSL error, and clears its error queue.
std::string Complaint() {
  const char* const reason = ERR_reason_error_string(ERR_peek_last_error());
  ERR_clear_error();
  return reason == nullptr ? "unknown" : reason;
}

absl::Status Wrong(const PemFile& file, absl::string_view what) {
  ERR_clear_error();
  return Fail(Reason::kInvalidField, "", absl::StrCat(file.where, ": ", what));
}

}  // namespace

absl::Status CheckIdentity(const PemFile& certificate, const PemFile& key) {
  const Certificate first = FirstCertificate(certificate.text);
  if (first == nullptr) return Wrong(certificate, "the file has no PEM certificate");
  if (X509_cmp_current_time(X509_get0_notAfter(first.get())) < 0) {
    return Wrong(certificate,
                 absl::StrCat("the certificate expired at ", ExpiryText(certificate.text)));
  }
  const Key secret(PEM_read_bio_PrivateKey(Reader(key.text).get(), nullptr, NoPassword, nullptr));
  if (secret == nullptr) {
    return Wrong(key, "the file has no unencrypted PEM private key");
  }
  if (X509_check_private_key(first.get(), secret.get()) != 1) {
    return Wrong(key,
                 absl::StrCat("the key does not match the certificate of ", certificate.where));
  }
  // This also refuses keys that are too weak for the machine's OpenSSL settings.
  const Context context(SSL_CTX_new(TLS_method()));
  if (SSL_CTX_use_certificate(context.get(), first.get()) != 1) {
    return Wrong(certificate, absl::StrCat("OpenSSL rejects it: ", Complaint()));
  }
  return absl::OkStatus();
}

absl::Status CheckAuthorities(const PemFile& authorities) {
  if (FirstCertificate(authorities.text) != nullptr) return absl::OkStatus();
  return Wrong(authorities, "the file has no PEM certificate");
}

std::string ExpiryText(absl::string_view certificate) {
  const Certificate first = FirstCertificate(certificate);
  std::tm time = {};
  if (first == nullptr || ASN1_TIME_to_tm(X509_get0_notAfter(first.get()), &time) != 1) return "";
  char text[32];
  return std::string(text, std::strftime(text, sizeof(text), "%Y-%m-%dT%H:%M:%SZ", &time));
}

}  // namespace holdfast
