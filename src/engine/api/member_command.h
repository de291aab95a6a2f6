// SPDX-License-Identifier: Apache-2.0
//
// An AcquireAll is carried out as one acquire for each of its keys.
#pragma once

#include "src/engine/api/commands.h"

namespace holdfast::engine {

// What the acquire of `command.keys[asked]` asks for.
inline Acquire MemberCommand(const AcquireAll& command, size_t asked) {
  const KeyAndMode& key = command.keys[asked];
  return Acquire{.head = command.head,
                 .name = {command.ns, key.key},
                 .owner = command.owner,
                 .session_id = command.session_id,
                 .mode = key.mode,
                 .limit = key.limit,
                 .reentry = command.reentry,
                 .lease = command.lease,
                 .wait = command.wait,
                 .max_hold = command.max_hold,
                 .min_hold = command.min_hold,
                 .feed = command.feed,
                 .ordering = command.ordering,
                 .note = command.note,
                 .traceparent = command.traceparent,
                 .command_id = command.command_id,
                 .client = command.client};
}

}  // namespace holdfast::engine
