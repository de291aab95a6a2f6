// SPDX-License-Identifier: Apache-2.0
#include "server/fleet/move_log.h"

#include <utility>

namespace holdfast::server {
namespace {

// The sessions of one daemon come together, and then share a line.
constexpr absl::Duration kMoveLogInterval = absl::Milliseconds(500);

Directory::Change MoveLines(std::string lines) {
  return {.kind = Directory::Change::Kind::kAppend,
          .table = Directory::Table::kHistory,
          .name = kMovesEntry,
          .value = std::move(lines),
          .keep = kKeepDaemon};
}

}  // namespace

MoveLog::MoveLog(const FleetContext* context)
    : context_(*context), timer_(context->loop, [this] { Send(); }) {}

void MoveLog::OnResume(const engine::OpenSession& command) {
  if (command.known.empty()) return;
  const uint64_t channel = command.head.reply_to.channel;
  resumes_[channel] = {};
  const auto on_entries = [this, channel](const auto& entries) {
    const auto resume = resumes_.find(channel);
    if (resume == resumes_.end()) return;
    const engine::ClientPtr client =
        entries.ok() && !entries->empty() ? DecodeClient(entries->front()) : nullptr;
    if (!entries.ok() || (client != nullptr && client->daemon_id == context_.daemon_id)) {
      return resumes_.erase(resume);
    }
    resume->second.from = client != nullptr ? client->daemon_id : "";
    CountIfComplete(channel);
  };
  context_.directory.Get(Directory::Table::kClients, {std::string(command.session_id)}, on_entries);
}

void MoveLog::OnOpened(uint64_t channel, const engine::SessionOpened& opened) {
  const auto resume = resumes_.find(channel);
  if (resume == resumes_.end()) return;
  resume->second.kept_locks = opened.kept.size();
  CountIfComplete(channel);
}

void MoveLog::CountIfComplete(uint64_t channel) {
  const Resume& resume = resumes_.at(channel);
  if (!resume.from.has_value() || !resume.kept_locks.has_value()) return;
  if (*resume.kept_locks > 0) {
    unsent_[*resume.from] += *resume.kept_locks;
    if (!timer_.active()) timer_.Start(kMoveLogInterval);
  }
  resumes_.erase(channel);
}

void MoveLog::Send() {
  for (const auto& [from, locks] : std::exchange(unsent_, {})) {
    const std::string line = EncodeMove(from, locks, context_.daemon_id, context_.Now());
    unwritten_ = ValueAfter(MoveLines(line), std::move(unwritten_));
  }
  if (unwritten_.empty()) return;
  timer_.Start(kMoveLogInterval);
  if (std::exchange(writing_, true)) return;
  const std::string lines = std::exchange(unwritten_, {});
  context_.directory.Write(MoveLines(lines), [this, lines](const absl::Status& status) {
    writing_ = false;
    if (status.ok()) return;
    unwritten_ = ValueAfter(MoveLines(lines), std::move(unwritten_));
    timer_.Start(kMoveLogInterval);
  });
}

}  // namespace holdfast::server
