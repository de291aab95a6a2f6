// SPDX-License-Identifier: Apache-2.0
#include "server/config/tls_files.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "server/process/log.h"
#include "src/base/status.h"
#include "src/files/small_file.h"

namespace holdfast::server {
namespace {

constexpr absl::Duration kLookEvery = absl::Seconds(1);

absl::Status ReadInto(const char* option, const std::string& path, PemFile& to) {
  to.where = absl::StrCat(option, "=", path);
  absl::StatusOr<std::string> text = ReadSmallFile(path);
  if (!text.ok()) {
    return Fail(Reason::kInvalidField, "",
                absl::StrCat(to.where, ": cannot read the file: ", text.status().message()));
  }
  to.text = *std::move(text);
  return absl::OkStatus();
}

absl::StatusOr<TlsIdentity> Read(const Options& options) {
  TlsIdentity read;
  absl::Status status = ReadInto("--tls-cert", options.tls_cert, read.certificate);
  if (status.ok()) status = ReadInto("--tls-key", options.tls_key, read.key);
  if (status.ok() && !options.tls_client_ca.empty()) {
    status = ReadInto("--tls-client-ca", options.tls_client_ca, read.client_authorities);
  }
  if (!status.ok()) return status;
  return read;
}

absl::Status Check(const TlsIdentity& identity) {
  absl::Status status = CheckIdentity(identity.certificate, identity.key);
  if (!status.ok() || identity.client_authorities.where.empty()) return status;
  return CheckAuthorities(identity.client_authorities);
}

}  // namespace

absl::StatusOr<std::unique_ptr<TlsFiles>> TlsFiles::Open(const Options& options) {
  if (options.tls_cert.empty()) return nullptr;
  absl::StatusOr<TlsIdentity> read = Read(options);
  absl::Status status = read.ok() ? Check(*read) : read.status();
  if (!status.ok()) return status;
  std::unique_ptr<TlsFiles> files(new TlsFiles(options));
  files->current_ = std::make_shared<const TlsIdentity>(*read);
  files->seen_ = files->taken_ = *std::move(read);
  return files;
}

void TlsFiles::Watch() {
  looks_.emplace(kLookEvery, [this] { LookForChange(); });
}

void TlsFiles::Reload() {
  const absl::StatusOr<TlsIdentity> read = Read(options_);
  const std::lock_guard<std::mutex> lock(mutex_);
  Take(read);
}

// Files that have not stood still since the last look may still be written.
void TlsFiles::LookForChange() {
  absl::StatusOr<TlsIdentity> read = Read(options_);
  const std::lock_guard<std::mutex> lock(mutex_);
  if (read == seen_ && read != taken_) Take(read);
  seen_ = std::move(read);
}

void TlsFiles::Take(const absl::StatusOr<TlsIdentity>& read) {
  taken_ = read;
  status_ = read.ok() ? Check(*read) : read.status();
  if (!status_.ok()) {
    LogError("the new TLS files are invalid; the previous ones stay in effect",
             {{"reason", std::string(status_.message())}});
    return;
  }
  if (*read != *current_) current_ = std::make_shared<const TlsIdentity>(*read);
  LogInfo("the TLS files were loaded; new connections use them",
          {{"valid_until", ExpiryText(read->certificate.text)}});
}

absl::Status TlsFiles::status() const {
  const std::lock_guard<std::mutex> lock(mutex_);
  return status_;
}

std::shared_ptr<const TlsIdentity> TlsFiles::current() const {
  const std::lock_guard<std::mutex> lock(mutex_);
  return current_;
}

}  // namespace holdfast::server
