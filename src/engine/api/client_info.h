// SPDX-License-Identifier: Apache-2.0
//
// Describes the program behind a session or a sessionless acquire, so that listings and the history
// can show who holds or waits for a lock.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "src/base/shared_text.h"

namespace holdfast::engine {

// ClientInfo in proto/holdfast/v1 describes the fields. The server fills it in. The engine only
// passes it on, and no decision depends on it.
struct ClientInfo {
  SharedText id = {};  // only of a sessionless caller: its hold ids carry this (hold_id.h)
  std::string name = {};
  std::string host = {};
  uint32_t pid = 0;
  std::string principal = {};
  std::string peer = {};
  std::string daemon_id = {};
  std::string daemon_host = {};
  bool daemon_gone = false;
};

// Null: unknown.
using ClientPtr = std::shared_ptr<const ClientInfo>;

}  // namespace holdfast::engine
