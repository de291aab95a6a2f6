// SPDX-License-Identifier: Apache-2.0
#include "server/hold/handle.h"

#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "src/base/limits.h"
#include "src/base/status.h"

namespace holdfast::server {
namespace {

// hold1.SESSION.SECRET.MODE.LIMIT.NAME
constexpr char kHoldPrefix[] = "hold1";
constexpr size_t kPrefixFields = 5;

std::optional<LockHandle::Session> ParseSession(const std::vector<std::string>& fields) {
  std::string bytes;
  int mode = 0;
  uint32_t limit = 0;
  if (fields.size() <= kPrefixFields || fields[0] != kHoldPrefix ||
      !absl::WebSafeBase64Unescape(fields[2], &bytes) || !absl::SimpleAtoi(fields[3], &mode) ||
      !absl::SimpleAtoi(fields[4], &limit)) {
    return std::nullopt;
  }
  const std::optional<ResumeSecret> secret = ReadResumeSecret(bytes, fields[1]);
  const LockMode* const rules = FindLockMode(mode);
  if (!secret.has_value() || rules == nullptr || limit > limits::kMaxPermitLimit)
    return std::nullopt;
  return LockHandle::Session{*secret, rules->mode, limit};
}

}  // namespace

LockHandle LockHandle::Of(const engine::Grant& grant, std::optional<Session> session) {
  return {{grant.token, grant.name.ns, grant.name.key, grant.owner, grant.hold_id},
          std::move(session)};
}

absl::StatusOr<LockHandle> LockHandle::Parse(const std::string& text) {
  const std::vector<std::string> fields = absl::StrSplit(text, absl::MaxSplits('.', kPrefixFields));
  std::optional<Session> session = ParseSession(fields);
  absl::StatusOr<HoldName> name = HoldName::Parse(session.has_value() ? fields.back() : text);
  if (name.ok()) return LockHandle{*std::move(name), std::move(session)};
  return Fail(Reason::kInvalidField, "handle",
              "handle must be the unchanged handle of a grant, or a library's serialized lock");
}

std::string LockHandle::Serialize() const {
  if (!session.has_value()) return name.Serialize();
  return absl::StrCat(kHoldPrefix, ".", session->secret.SessionId(), ".",
                      absl::WebSafeBase64Escape(session->secret.Encode()), ".",
                      static_cast<int>(session->mode), ".", session->limit, ".", name.Serialize());
}

}  // namespace holdfast::server
