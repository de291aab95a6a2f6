// SPDX-License-Identifier: Apache-2.0
#include "src/engine/api/access.h"

#include <string>
#include <utility>

#include "absl/strings/cord.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "src/base/status.h"

namespace holdfast::engine {
namespace {

constexpr absl::string_view kDeniedNameUrl = "holdfast/denied-name";

}  // namespace

absl::Status Denied(const SharedText& principal, const SharedText& credential, Action action,
                    const KeyName& name) {
  const bool anonymous = principal == kAnonymous;
  const bool printable = CheckNamespace(name.ns).ok() && CheckPrefix(name.key).ok();
  std::string message = absl::StrCat("the policy does not allow '", NameOf(action), "'");
  if (printable) absl::StrAppend(&message, " on ", name.ToString());
  if (!anonymous) {
    absl::StrAppend(&message, " for identity '", principal, "'");
  } else if (credential.empty()) {
    absl::StrAppend(&message, " without a token or a client certificate");
  } else {
    absl::StrAppend(&message, " for ", credential, ", which matches no identity");
  }
  const Reason reason =
      anonymous && credential.empty() ? Reason::kUnauthenticated : Reason::kPermissionDenied;
  absl::Status status = Fail(reason, NameOf(action), message);
  if (printable) status.SetPayload(kDeniedNameUrl, absl::Cord(name.ToString()));
  return status;
}

std::optional<KeyName> DeniedNameOf(const absl::Status& status) {
  const auto payload = status.GetPayload(kDeniedNameUrl);
  if (!payload.has_value()) return std::nullopt;
  const std::pair<std::string, std::string> parts =
      absl::StrSplit(std::string(*payload), absl::MaxSplits(':', 1));
  return KeyName{parts.first, parts.second};
}

absl::Status CredentialRevoked(const SharedText& principal) {
  return Fail(Reason::kUnauthenticated, "",
              absl::StrCat("the policy no longer accepts this credential for '", principal, "'"));
}

}  // namespace holdfast::engine
