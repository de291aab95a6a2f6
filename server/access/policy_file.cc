// SPDX-License-Identifier: Apache-2.0
#include "server/access/policy_file.h"

#include <grp.h>
#include <pwd.h>

#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/access/policy_parser.h"
#include "server/process/log.h"
#include "src/files/small_file.h"

namespace holdfast::server {
namespace {

constexpr size_t kAccountBufferBytes = size_t{1} << 20;  // a group's entry lists all its members

std::optional<uint32_t> LookUpAccount(const std::string& name, bool is_group) {
  std::vector<char> buffer(kAccountBufferBytes);
  if (is_group) {
    group entry = {};
    group* found = nullptr;
    getgrnam_r(name.c_str(), &entry, buffer.data(), buffer.size(), &found);
    return found == nullptr ? std::nullopt : std::optional(found->gr_gid);
  }
  passwd entry = {};
  passwd* found = nullptr;
  getpwnam_r(name.c_str(), &entry, buffer.data(), buffer.size(), &found);
  return found == nullptr ? std::nullopt : std::optional(found->pw_uid);
}

}  // namespace

absl::StatusOr<std::shared_ptr<const Policy>> PolicyFile::ParseLatest() const {
  if (!latest_.ok()) {
    return absl::InvalidArgumentError(
        absl::StrCat("--policy: cannot read '", path_, "': ", latest_.status().message()));
  }
  const absl::StatusOr<PolicySpec> spec = ParsePolicy(*latest_, path_, LookUpAccount);
  if (!spec.ok()) return spec.status();
  return std::make_shared<const Policy>(*spec);
}

absl::StatusOr<std::shared_ptr<const Policy>> PolicyFile::Load() {
  if (path_.empty()) return nullptr;
  const std::lock_guard<std::mutex> lock(mutex_);
  taken_ = latest_ = ReadSmallFile(path_);
  return ParseLatest();
}

void PolicyFile::Reload(const Apply& apply) {
  if (path_.empty()) return;
  const std::lock_guard<std::mutex> lock(mutex_);
  latest_ = ReadSmallFile(path_);
  TakeLatest(apply);
}

void PolicyFile::Poll(const Apply& apply) {
  if (path_.empty()) return;
  const std::lock_guard<std::mutex> lock(mutex_);
  const absl::StatusOr<std::string> before = std::exchange(latest_, ReadSmallFile(path_));
  if (latest_ == before && latest_ != taken_) TakeLatest(apply);
}

absl::Status PolicyFile::status() const {
  const std::lock_guard<std::mutex> lock(status_mutex_);
  return status_;
}

void PolicyFile::TakeLatest(const Apply& apply) {
  taken_ = latest_;
  const absl::StatusOr<std::shared_ptr<const Policy>> policy = ParseLatest();
  {
    const std::lock_guard<std::mutex> lock(status_mutex_);
    status_ = policy.status();
  }
  if (!policy.ok()) {
    LogError("the new policy is refused; the previous one stays in effect",
             {{"reason", std::string(policy.status().message())}});
    return;
  }
  apply(*policy);
  LogInfo("the policy was reloaded", {{"policy", (*policy)->summary()}});
}

}  // namespace holdfast::server
