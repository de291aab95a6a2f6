// SPDX-License-Identifier: Apache-2.0
//
// Sends commands to the engine from a thread that may block, as an RPC of the same caller would.
// The engine validates and authorizes them.
#pragma once

#include <utility>

#include "absl/status/statusor.h"
#include "server/admin/console_guard.h"
#include "server/front/audited.h"
#include "server/front/front.h"

namespace holdfast::server {

// The head of a command for CallEngine.
engine::CommandHead HeadFor(const Front& front, const ConsoleUser& user);

using EngineResult = decltype(engine::Reply::result);

// Waits for the result, for a few seconds at most. `audit` sees it even if it comes later.
EngineResult AwaitEngine(const Front& front, uint64_t channel, engine::Command command,
                         AuditResult audit);

// `Answer` is the command's kind of answer.
template <typename Answer, typename Command>
absl::StatusOr<Answer> CallEngine(const Front& front, Command command,
                                  AuditResult audit = nullptr) {
  const uint64_t channel = command.head.reply_to.channel;
  EngineResult result = AwaitEngine(front, channel, std::move(command), std::move(audit));
  if (auto* answer = std::get_if<Answer>(&result)) return std::move(*answer);
  return std::get<absl::Status>(std::move(result));
}

}  // namespace holdfast::server
