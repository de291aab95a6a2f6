// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>
#include <mutex>
#include <optional>

#include "server/access/policy_file.h"
#include "server/config/file_report.h"
#include "server/config/options.h"
#include "server/config/tls_files.h"
#include "src/base/clock.h"

namespace holdfast::server {

// Makes the FileReport for the metrics and the doctor. The daemon watches its policy and TLS files
// anyway; the others are read on request. Thread-safe.
class FileChecks {
 public:
  using LoadOptions = std::function<absl::StatusOr<Options>()>;

  // The pointers outlive it; `tls` may be null. `load` gives the options of the next start.
  FileChecks(const Options* options, LoadOptions load, const PolicyFile* policy,
             const TlsFiles* tls, const Clock* clock);

  // At most a second old. May block on the file system.
  FileReport Report();

 private:
  FileReport Examine() const;

  const Options& options_;
  const LoadOptions load_;
  const PolicyFile& policy_;
  const TlsFiles* const tls_;
  const Clock& clock_;
  std::mutex mutex_;
  // Guarded by mutex_.
  std::optional<BootTime> examined_;
  FileReport report_;
};

}  // namespace holdfast::server
