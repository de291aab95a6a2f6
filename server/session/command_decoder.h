// SPDX-License-Identifier: Apache-2.0
//
// Converts the commands of one session stream to engine commands, and checks their request ids.
#pragma once

#include <cstdint>
#include <vector>

#include "absl/container/inlined_vector.h"
#include "absl/status/status.h"
#include "absl/types/span.h"
#include "holdfast/v1/session.pb.h"
#include "server/codec/bad_command.h"
#include "server/session/id_ranges.h"
#include "server/session/resume_secret.h"
#include "src/engine/api/commands.h"

namespace holdfast::server {

using Commands = absl::InlinedVector<engine::Command, 1>;
using RequestIds = absl::InlinedVector<uint64_t, 4>;

// The commands of one message.
struct DecodedCommands {
  Commands commands;
  RequestIds awaited;                   // of those that get a reply, in order
  std::vector<engine::Event> refusals;  // the replies to invalid commands
};

// Not thread-safe.
class CommandDecoder {
 public:
  // Each command gets a copy of `head`, with its own request id and time.
  CommandDecoder(engine::CommandHead head, SharedText default_namespace);

  // Appends to `out`, and moves strings out of `message`.
  void Decode(v1::SessionRequest& message, absl::Span<const BadCommand> bad, BootTime received,
              DecodedCommands& out);

  // Binds the acquires in `decoded`, and all later ones, to the session. `secret` is null if the
  // session cannot be resumed, and otherwise outlives the decoder.
  void BindToSession(SharedText session_id, const ResumeSecret* secret, Commands& decoded);

 private:
  absl::Status UseRequestId(uint64_t request_id);
  absl::Status Append(v1::SessionCommand& command, BootTime received, Commands& out) const;
  void Bind(engine::Command& command) const;

  const engine::CommandHead head_;
  const SharedText default_namespace_;
  IdRanges request_ids_;
  SharedText session_id_;  // empty until BindToSession
  const ResumeSecret* secret_ = nullptr;
};

// An error reply that the engine did not make.
engine::Event Refusal(uint64_t channel, uint64_t request_id, absl::Status status);

// INVALID_FIELD with the message "`field` `rule`".
absl::Status InvalidField(absl::string_view field, absl::string_view rule);

}  // namespace holdfast::server
