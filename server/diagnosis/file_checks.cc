// SPDX-License-Identifier: Apache-2.0
#include "server/diagnosis/file_checks.h"

#include <filesystem>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/config/store_factory.h"
#include "src/base/pem.h"
#include "src/files/small_file.h"

namespace holdfast::server {
namespace {

constexpr absl::Duration kMaxFileReportAge = absl::Seconds(1);

// A pipe or a terminal can be read only once.
bool IsRereadable(const std::string& path) {
  std::error_code error;
  return !path.empty() && !std::filesystem::is_other(path, error);
}

void NoteExpiry(const std::string& file, absl::string_view pem, FileReport& report) {
  const std::optional<CertificateExpiry> expiry = FirstExpiry(pem);
  if (!expiry.has_value()) return;
  CertificateExpiry& first = report.expiries.try_emplace(file, *expiry).first->second;
  if (expiry->at < first.at) first = *expiry;
}

void ExamineStoreFiles(const StoreFiles& files, FileReport& report) {
  const auto note = [&report](const absl::Status& status) {
    report.statuses["store"].Update(status);
  };
  const auto read = [&note](absl::string_view option, const std::string& path) {
    PemFile file{absl::StrCat("store URL: ", option, " file ", path), ""};
    if (!IsRereadable(path)) return file;
    const absl::StatusOr<std::string> text = ReadSmallFile(path);
    file.text = text.value_or("");
    const absl::string_view why = text.ok() ? "it is empty" : text.status().message();
    note(file.text.empty() ? absl::InvalidArgumentError(absl::StrCat(file.where, ": ", why))
                           : absl::OkStatus());
    return file;
  };
  read("user", files.user);
  read("password", files.password);
  const PemFile authorities = read("cacert", files.ca);
  if (!authorities.text.empty()) note(CheckAuthorities(authorities));
  const PemFile certificate = read("cert", files.certificate);
  const PemFile key = read("key", files.key);
  if (!certificate.text.empty() && !key.text.empty()) note(CheckIdentity(certificate, key));
  NoteExpiry("store-cacert", authorities.text, report);
  NoteExpiry("store-cert", certificate.text, report);
}

}  // namespace

FileChecks::FileChecks(const Options* options, LoadOptions load, const PolicyFile* policy,
                       const TlsFiles* tls, const Clock* clock)
    : options_(*options), load_(std::move(load)), policy_(*policy), tls_(tls), clock_(*clock) {}

FileReport FileChecks::Report() {
  const std::lock_guard<std::mutex> lock(mutex_);
  if (!examined_.has_value() || clock_.Now() - *examined_ > kMaxFileReportAge) {
    report_ = Examine();
    examined_ = clock_.Now();
  }
  return report_;
}

FileReport FileChecks::Examine() const {
  FileReport report;
  if (IsRereadable(options_.config)) report.statuses["config"] = load_().status();
  if (!options_.policy.empty()) report.statuses["policy"] = policy_.status();
  if (tls_ != nullptr) {
    report.statuses["tls"] = tls_->status();
    const std::shared_ptr<const TlsIdentity> identity = tls_->current();
    NoteExpiry("tls-cert", identity->certificate.text, report);
    NoteExpiry("tls-client-ca", identity->client_authorities.text, report);
  }
  for (const StoreFiles& files : FilesOfStore(options_.store)) ExamineStoreFiles(files, report);
  return report;
}

}  // namespace holdfast::server
