// SPDX-License-Identifier: Apache-2.0
// What proves that a session is its client's, at whichever daemon. The session's id is a digest of
// its secret, so every daemon can check that by itself, and nobody who sees the id (in `inspect`,
// in the store) can take the session up. The secret carries the session's epoch, too: greater with
// each `opened`, of which it is a part.
//
// Under a policy the random part ends in a digest of the session's identity. The session's id
// covers that too, so every daemon can tell whose session it is, and nobody can change that.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "absl/strings/string_view.h"
#include "src/base/ids.h"

namespace holdfast::server {

struct ResumeSecret {
  std::string random;
  uint64_t epoch = 0;

  std::string SessionId() const;
  // The owner of an acquire that names none: the same each time, and as hard to guess as the
  // secret.
  std::string OwnerOf(const std::string& command_id) const;
  // Whether the session is this identity's, or was opened without a policy.
  bool MayBeUsedBy(absl::string_view principal) const;
  std::string Encode() const;
  // The secret to offer in response to a resume with this one (src/base/epoch.h).
  ResumeSecret Next(IdSource& ids) const;
};

// `principal` is empty without a policy.
ResumeSecret NewResumeSecret(IdSource& ids, absl::string_view principal = {});
// Nothing: it is not one of that session's.
std::optional<ResumeSecret> ReadResumeSecret(absl::string_view encoded,
                                             absl::string_view session_id);

}  // namespace holdfast::server
