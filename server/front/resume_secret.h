// SPDX-License-Identifier: Apache-2.0
// What proves that a session is its client's, at whichever daemon. The session's id is a digest of
// its secret, so every daemon can check that by itself, and nobody who sees the id (in `inspect`,
// in the store) can take the session up. The secret carries the session's epoch, too: greater with
// each `opened`, of which it is a part.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "absl/strings/string_view.h"

namespace holdfast::server {

struct ResumeSecret {
  std::string random;
  uint64_t epoch = 0;

  std::string SessionId() const;
  // The owner of an acquire that names none: the same each time, and as hard to guess as the
  // secret.
  std::string OwnerOf(const std::string& command_id) const;
  std::string Encode() const;
  // The secret to offer in response to a resume with this one (src/base/epoch.h).
  ResumeSecret Next() const;
};

ResumeSecret NewResumeSecret();
// Nothing: it is not one of that session's.
std::optional<ResumeSecret> ReadResumeSecret(absl::string_view encoded,
                                             absl::string_view session_id);

}  // namespace holdfast::server
