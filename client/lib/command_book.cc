// SPDX-License-Identifier: Apache-2.0
#include "client/lib/command_book.h"

#include <algorithm>
#include <utility>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "client/lib/convert.h"
#include "src/base/limits.h"

namespace holdfast::client {
namespace {

// Null: the command has none, and may be done twice.
std::string* CommandIdOf(v1::SessionCommand& command) {
  switch (command.command_case()) {
    case v1::SessionCommand::kAcquire:
      return command.mutable_acquire()->mutable_command_id();
    case v1::SessionCommand::kAcquireAll:
      return command.mutable_acquire_all()->mutable_command_id();
    case v1::SessionCommand::kRenew:
      return command.mutable_renew()->mutable_command_id();
    case v1::SessionCommand::kRelease:
      return command.mutable_release()->mutable_command_id();
    default:
      return nullptr;
  }
}

google::protobuf::Duration Rest(const google::protobuf::Duration& wait, absl::Duration over) {
  return ToMessage(std::max(FromMessage(wait) - over, absl::ZeroDuration()));
}

// The command with the rest of its wait. An abandoned acquire has none: it only fetches a grant
// whose reply was lost. A cancel would not find such a grant at a restarted daemon.
v1::SessionCommand CommandAt(BootTime now, const CommandBook::Entry& entry) {
  const absl::Duration over = now - entry.begun;
  v1::SessionCommand command = entry.command;
  ShortenWait(entry.awaited ? over : absl::InfiniteDuration(), command);
  if (command.acquire().has_wait()) {
    *command.mutable_acquire()->mutable_waited_before() =
        ToMessage(std::min(over, limits::kMaxWait));
  }
  return command;
}

}  // namespace

bool IsAcquire(const v1::SessionCommand& command) {
  return command.has_acquire() || command.has_acquire_all();
}

absl::Duration WaitOf(const v1::SessionCommand& command) {
  return FromMessage(command.has_acquire() ? command.acquire().wait()
                                           : command.acquire_all().wait());
}

void ShortenWait(absl::Duration over, v1::SessionCommand& command) {
  if (command.acquire().has_wait()) {
    *command.mutable_acquire()->mutable_wait() = Rest(command.acquire().wait(), over);
  }
  if (command.acquire_all().has_wait()) {
    *command.mutable_acquire_all()->mutable_wait() = Rest(command.acquire_all().wait(), over);
  }
}

bool HasMinHold(const v1::SessionCommand& command) {
  return FromMessage(command.has_acquire()
                         ? command.acquire().min_hold()
                         : command.acquire_all().min_hold()) > absl::ZeroDuration();
}

uint64_t CommandBook::Begin(v1::SessionCommand command, BootTime now, bool awaited) {
  const uint64_t id = NewRequestId();
  command.set_request_id(id);
  std::string* const command_id = CommandIdOf(command);
  if (command_id != nullptr && command_id->empty() && !id_prefix_.empty()) {
    *command_id = absl::StrCat(id_prefix_, id);
    if (command.has_acquire() && command.acquire().owner().empty()) {
      command.mutable_acquire()->set_new_owner(true);
    }
  }
  Entry& entry = entries_[id];
  entry.command = std::move(command);
  entry.begun = now;
  entry.awaited = awaited;
  return id;
}

CommandBook::Entry* CommandBook::Find(uint64_t request_id) {
  const auto it = entries_.find(request_id);
  return it == entries_.end() ? nullptr : &it->second;
}

bool CommandBook::Reissue(uint64_t request_id) {
  constexpr int kMaxReissues = 4;
  Entry& entry = *Find(request_id);
  std::string* const command_id = CommandIdOf(entry.command);
  const bool is_ours = command_id != nullptr && *command_id == absl::StrCat(id_prefix_, request_id);
  const bool is_wanted = entry.awaited || !IsAcquire(entry.command);
  if (!is_ours || !is_wanted || entry.again || entry.reissues == kMaxReissues) return false;
  Renumber(entry);
  *command_id = absl::StrCat(id_prefix_, entry.command.request_id());
  entry.sent.reset();
  ++entry.reissues;
  return true;
}

bool CommandBook::GiveUp(uint64_t request_id) {
  Entry* const entry = Find(request_id);
  if (entry == nullptr) return false;
  entry->awaited = false;
  if (!IsAcquire(entry->command)) return false;
  if (entry->sent.has_value()) return true;
  if (!entry->again) Forget(request_id);
  return false;
}

void CommandBook::Renumber(Entry& entry) {
  auto node = entries_.extract(entry.command.request_id());
  node.key() = NewRequestId();
  entry.command.set_request_id(node.key());
  entries_.insert(std::move(node));
}

void CommandBook::FitIntoResume() {
  constexpr size_t kMaxBytes = 2 << 20;  // the rest of the message is for the holds
  std::vector<Entry*> unanswered;
  for (auto& [id, entry] : entries_) {
    if (!entry.reply.has_value()) unanswered.push_back(&entry);
  }
  std::ranges::stable_sort(unanswered, {}, [](const Entry* entry) {
    return entry->sent.has_value() ? int{IsAcquire(entry->command)} : 2;
  });
  size_t count = 0;
  size_t bytes = 0;
  for (Entry* const entry : unanswered) {
    Renumber(*entry);
    if (!entry->sent.has_value()) continue;
    ++count;
    bytes += entry->command.ByteSizeLong();
    if (count <= limits::kMaxCommandsPerMessage && bytes <= kMaxBytes) {
      first_new_ = last_request_id_ + 1;
    } else {
      entry->sent.reset();
      entry->again = true;
    }
  }
}

std::vector<std::string> CommandBook::DropRetained() {
  std::vector<std::string> hold_ids;
  for (const v1::SessionCommand& command : std::exchange(retained_, {})) {
    hold_ids.push_back(command.release().hold_id());
  }
  return hold_ids;
}

std::vector<v1::SessionCommand> CommandBook::SendAgain(BootTime now) {
  for (v1::SessionCommand& command : std::exchange(retained_, {})) {
    // Its old id keeps it ahead of later acquires, unless its first reply is still unread.
    if (entries_.contains(command.request_id())) command.set_request_id(NewRequestId());
    Entry& entry = entries_[command.request_id()];
    entry.command = std::move(command);
    entry.sent = entry.begun = now;
    entry.awaited = false;
  }
  if (full()) FitIntoResume();
  std::vector<v1::SessionCommand> commands;
  for (auto& [id, entry] : entries_) {
    if (entry.reply.has_value() || !entry.sent.has_value()) continue;
    entry.sent = now;
    entry.again = true;
    commands.push_back(CommandAt(now, entry));
  }
  return commands;
}

std::vector<v1::SessionCommand> CommandBook::SendNew(BootTime now, bool late) {
  std::vector<v1::SessionCommand> commands;
  for (auto it = entries_.lower_bound(first_new_); it != entries_.end(); ++it) {
    Entry& entry = it->second;
    if (entry.sent.has_value()) continue;
    entry.sent = now;
    entry.delayed = late;
    commands.push_back(late ? CommandAt(now, entry) : entry.command);
    // Any later copy is a repeat.
    if (entry.command.has_acquire()) entry.command.mutable_acquire()->clear_new_owner();
  }
  first_new_ = last_request_id_ + 1;
  return commands;
}

bool CommandBook::HasAbandoned(const std::string& owner, const std::string& key) const {
  return std::ranges::any_of(entries_, [&](const auto& item) {
    if (item.second.awaited) return false;
    const v1::AcquireRequest& one = item.second.command.acquire();
    const v1::AcquireAllRequest& all = item.second.command.acquire_all();
    const auto is_key = [&](const v1::KeyAndMode& each) { return each.key() == key; };
    return (one.owner() == owner && one.key() == key) ||
           (all.owner() == owner && std::ranges::any_of(all.keys(), is_key));
  });
}

const v1::SessionCommand* CommandBook::FirstAcquire() const {
  for (const auto& [id, entry] : entries_) {
    if (IsAcquire(entry.command) && !entry.reply.has_value()) return &entry.command;
  }
  return nullptr;
}

void CommandBook::ForgetAbandonedAcquires() {
  std::erase_if(entries_, [](const auto& item) {
    return !item.second.awaited && !item.second.again && IsAcquire(item.second.command);
  });
}

void CommandBook::FinishPosted() {
  for (auto& [id, entry] : entries_) {
    if (const Done done = std::exchange(entry.done, nullptr)) done(absl::OkStatus());
  }
}

bool CommandBook::IsRecovering() const {
  return std::ranges::any_of(entries_, [](const auto& item) {
    return !item.second.awaited && item.second.again && IsAcquire(item.second.command);
  });
}

bool CommandBook::OwesUndo() const {
  return std::ranges::any_of(entries_, [](const auto& item) {
    return !item.second.reply.has_value() && HasMinHold(item.second.command);
  });
}

}  // namespace holdfast::client
