// SPDX-License-Identifier: Apache-2.0
//
// Checks TLS files before they are used. Each check returns OK, or INVALID_ARGUMENT with the file
// and its fault. No message contains any part of a private key.
#pragma once

#include <string>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"

namespace holdfast {

struct PemFile {
  std::string where;  // "--tls-cert=/etc/holdfast/tls.crt", for messages
  std::string text;

  friend bool operator==(const PemFile&, const PemFile&) = default;
};

// Checks a certificate chain whose first certificate has not expired, and its private key.
absl::Status CheckIdentity(const PemFile& certificate, const PemFile& key);

// Checks a CA bundle of one or more certificates.
absl::Status CheckAuthorities(const PemFile& authorities);

// When the first certificate expires, as in "2027-01-31T12:00:00Z". It must have passed
// CheckIdentity.
std::string ExpiryText(absl::string_view certificate);

}  // namespace holdfast
