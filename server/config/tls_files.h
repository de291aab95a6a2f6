// SPDX-License-Identifier: Apache-2.0
//
// The files of --tls-cert, --tls-key and --tls-client-ca. They are read again when they change, and
// when somebody asks for it; what is wrong with new ones is logged, and the old ones stay in force.
#pragma once

#include <memory>
#include <mutex>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/config/options.h"
#include "server/process/repeater.h"
#include "src/base/pem.h"

namespace holdfast::server {

// Checked, and belonging together.
struct TlsIdentity {
  PemFile certificate;
  PemFile key;
  PemFile client_authorities;

  friend bool operator==(const TlsIdentity&, const TlsIdentity&) = default;
};

// Thread-safe.
class TlsFiles {
 public:
  // Null where the options name none. INVALID_ARGUMENT names the file and says what is wrong with
  // it. The options outlive it.
  static absl::StatusOr<std::unique_ptr<TlsFiles>> Open(const Options& options);

  // From now on looks for changes by itself. Once.
  void Watch();
  // Reads them now.
  void Reload();

  bool asks_clients() const { return !options_.tls_client_ca.empty(); }
  bool requires_clients() const { return asks_clients() && !options_.tls_client_optional; }
  // What is in force; another pointer after each change.
  std::shared_ptr<const TlsIdentity> current() const;
  // Why the latest files were refused; OK if they are in force.
  absl::Status status() const;

 private:
  explicit TlsFiles(const Options& options) : options_(options) {}
  void LookForChange();
  void Take(const absl::StatusOr<TlsIdentity>& read);

  const Options& options_;
  mutable std::mutex mutex_;
  // Guarded by mutex_.
  std::shared_ptr<const TlsIdentity> current_;
  absl::StatusOr<TlsIdentity> seen_;   // at the last look
  absl::StatusOr<TlsIdentity> taken_;  // or refused
  absl::Status status_;
  std::optional<Repeater> looks_;  // ends first
};

}  // namespace holdfast::server
