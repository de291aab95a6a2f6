// SPDX-License-Identifier: Apache-2.0
//
// What a session's state machine asks of the network. The driver carries out effects in order.
#pragma once

#include <cstdint>
#include <variant>

#include "client/lib/session.h"
#include "holdfast/v1/session.pb.h"

namespace holdfast::client {

// Names one `Session` call, which has a connection of its own. 0 is no stream.
using StreamId = uint64_t;

// The stream that a session opens on. The driver starts it without a ConnectStream.
inline constexpr StreamId kFirstStream = 1;

// Start a stream to the candidate that `attempt.turn` selects. The driver responds with
// OnConnected, or with OnStreamEnd if it could not start the call.
struct ConnectStream {
  StreamId stream = 0;
  ResumeAttempt attempt;
};

// The driver may merge the commands of consecutive messages, and must split a message that has more
// than SessionMachine::max_commands_per_message(). It half-closes the stream after `close`.
struct SendMessage {
  StreamId stream = 0;
  v1::SessionRequest message;
};

// Reset the stream, without a half-close. The machine ignores whatever else the stream delivers.
struct DropStream {
  StreamId stream = 0;
};

using StreamEffect = std::variant<ConnectStream, SendMessage, DropStream>;

}  // namespace holdfast::client
