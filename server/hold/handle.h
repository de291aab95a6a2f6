// SPDX-License-Identifier: Apache-2.0
//
// The handles of holds and of the HTTP API. That of a sessionless lock is the libraries' serialized
// lock. That of a hold has a prefix, which makes the libraries reject it: a lock that can end with
// its stream must not be renewed by anybody else.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "server/session/resume_secret.h"
#include "src/base/hold_name.h"
#include "src/base/lock_modes.h"
#include "src/engine/api/events.h"

namespace holdfast::server {

struct LockHandle {
  // What another daemon needs to take over a hold's session.
  struct Session {
    ResumeSecret secret;
    Mode mode = Mode::kExclusive;
    uint32_t limit = 0;
  };

  HoldName name;
  std::optional<Session> session = std::nullopt;

  static LockHandle Of(const engine::Grant& grant, std::optional<Session> session);
  // No error quotes the text, which is a secret.
  static absl::StatusOr<LockHandle> Parse(const std::string& text);
  std::string Serialize() const;
};

}  // namespace holdfast::server
