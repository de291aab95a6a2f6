// SPDX-License-Identifier: Apache-2.0
#include "src/base/pem.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/x509.h>

namespace holdfast {
namespace {

using testing::HasSubstr;

template <typename Write>
std::string Text(Write write) {
  BIO* const to = BIO_new(BIO_s_mem());
  write(to);
  char* data = nullptr;
  const long size = BIO_get_mem_data(to, &data);
  std::string text(data, static_cast<size_t>(size));
  BIO_free(to);
  return text;
}

// A certificate that signs itself, and its key.
class Identity {
 public:
  explicit Identity(long valid_for_seconds, const char* password = nullptr) {
    EVP_PKEY* const key = EVP_EC_gen("P-256");
    X509* const made = X509_new();
    X509_gmtime_adj(X509_getm_notBefore(made), -100'000);
    X509_gmtime_adj(X509_getm_notAfter(made), valid_for_seconds);
    X509_set_pubkey(made, key);
    X509_sign(made, key, EVP_sha256());
    certificate = {"--tls-cert=c", Text([&](BIO* to) { PEM_write_bio_X509(to, made); })};
    const EVP_CIPHER* const cipher = password == nullptr ? nullptr : EVP_aes_128_cbc();
    this->key = {"--tls-key=k", Text([&](BIO* to) {
                   PEM_write_bio_PrivateKey(to, key, cipher, nullptr, 0, nullptr,
                                            const_cast<char*>(password));
                 })};
    X509_free(made);
    EVP_PKEY_free(key);
  }
  std::string Complaint() const { return std::string(CheckIdentity(certificate, key).message()); }

  PemFile certificate;
  PemFile key;
};

TEST(Pem, ACertificateAndItsKeyAreFine) {
  const Identity good(100'000);
  EXPECT_EQ(good.Complaint(), "");
  EXPECT_TRUE(CheckAuthorities(good.certificate).ok());
  EXPECT_EQ(ExpiryText(good.certificate.text).size(), 20u);
}

TEST(Pem, WhatIsWrongIsSaidWithItsFile) {
  EXPECT_THAT(Identity(-50'000).Complaint(),
              HasSubstr("--tls-cert=c: the certificate expired at 2"));
  EXPECT_THAT(Identity(100'000, "secret").Complaint(),
              HasSubstr("--tls-key=k: the file has no unencrypted"));

  Identity mixed(100'000);
  mixed.key = Identity(100'000).key;
  EXPECT_EQ(mixed.Complaint(),
            "--tls-key=k: the key does not match the certificate of --tls-cert=c");

  std::swap(mixed.certificate.text, mixed.key.text);
  EXPECT_THAT(mixed.Complaint(), HasSubstr("--tls-cert=c: the file has no PEM"));
  EXPECT_THAT(std::string(CheckAuthorities({"--tls-ca=a", ""}).message()), HasSubstr("--tls-ca=a"));
}

}  // namespace
}  // namespace holdfast
