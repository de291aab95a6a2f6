// SPDX-License-Identifier: Apache-2.0
//
// The state of the files that the daemon reads again while it runs, or at its next start.
#pragma once

#include <map>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"

namespace holdfast::server {

struct CertificateExpiry {
  std::string subject;
  absl::Time at;
};

// The certificate in a PEM file that expires first, if there is any. One that has a later version
// with the same subject in the file does not count.
std::optional<CertificateExpiry> FirstExpiry(absl::string_view pem);

// Has only what is configured. The keys are values of a metric's label.
struct FileReport {
  // Of "config", "policy", "tls" and "store": whether the current files can be used.
  std::map<std::string, absl::Status> statuses;
  // Of "tls-cert", "tls-client-ca", "store-cert" and "store-cacert".
  std::map<std::string, CertificateExpiry> expiries;
};

}  // namespace holdfast::server
