// SPDX-License-Identifier: Apache-2.0
#include "server/config/file_report.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509.h>

#include <algorithm>
#include <array>
#include <ctime>
#include <memory>

namespace holdfast::server {

std::optional<CertificateExpiry> FirstExpiry(absl::string_view pem) {
  const std::unique_ptr<BIO, decltype(&BIO_free)> reader(
      BIO_new_mem_buf(pem.data(), static_cast<int>(pem.size())), BIO_free);
  std::map<std::string, absl::Time> by_subject;
  while (reader != nullptr) {
    const std::unique_ptr<X509, decltype(&X509_free)> certificate(
        PEM_read_bio_X509_AUX(reader.get(), nullptr, nullptr, nullptr), X509_free);
    if (certificate == nullptr) break;
    std::tm time = {};
    if (ASN1_TIME_to_tm(X509_get0_notAfter(certificate.get()), &time) != 1) continue;
    std::array<char, 256> subject = {};
    X509_NAME_oneline(X509_get_subject_name(certificate.get()), subject.data(), subject.size());
    const absl::Time expiry = absl::FromTM(time, absl::UTCTimeZone());
    absl::Time& latest = by_subject.try_emplace(subject.data(), expiry).first->second;
    latest = std::max(latest, expiry);
  }
  ERR_clear_error();  // the end of the text is one
  const auto first =
      std::ranges::min_element(by_subject, {}, [](const auto& entry) { return entry.second; });
  if (first == by_subject.end()) return std::nullopt;
  return CertificateExpiry{first->first, first->second};
}

}  // namespace holdfast::server
