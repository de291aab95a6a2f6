// SPDX-License-Identifier: Apache-2.0
#include "src/engine/core/command_log.h"

#include <utility>

#include "absl/hash/hash.h"
#include "absl/strings/str_cat.h"
#include "src/base/limits.h"

namespace holdfast::engine {
namespace {

// A SharedText's own hash has only 32 bits, and a million of those collide with new commands.
uint64_t FingerprintOf(const SharedText& key) { return absl::HashOf(key.view()); }

size_t BytesOf(const Grant& grant) {
  return sizeof(Grant) + grant.name.ns.size() + grant.name.key.size() + grant.owner.size() +
         grant.hold_id.size() + grant.session_id.size() + grant.op_id.size() + grant.log_key.size();
}

size_t BytesOf(const LoggedAnswer& logged) {
  if (const auto* grant = std::get_if<Grant>(&logged.answer)) return BytesOf(*grant);
  size_t bytes = sizeof(LoggedAnswer);
  if (const auto* all = std::get_if<AllGranted>(&logged.answer)) {
    for (const Grant& grant : all->grants) bytes += BytesOf(grant);
  }
  return bytes;
}

}  // namespace

SharedText CommandLog::Key(absl::string_view scope, const KeyName& name,
                           absl::string_view command_id) {
  // Neither a key nor an id can contain the separator.
  return absl::StrCat(scope, "\n", name.ns, "\n", name.key, "\n", command_id);
}

SharedText CommandLog::ClaimKey(absl::string_view hold_id, absl::string_view owner,
                                const KeyName& name, absl::string_view command_id) {
  return Key(absl::StrCat(hold_id, "\n", owner), name, command_id);
}

SharedText CommandLog::SetKey(absl::string_view scope, absl::string_view ns,
                              absl::string_view command_id) {
  // No key is empty.
  return absl::StrCat(scope, "\n", ns, "\n\n", command_id);
}

CommandLog::Found CommandLog::Find(const SharedText& key, uint64_t digest, BootTime now) {
  Evict(now);
  const auto it = entries_.find(key);
  if (it == entries_.end()) {
    const uint64_t fingerprint = FingerprintOf(key);
    if (fingerprints_.contains(fingerprint) || older_fingerprints_.contains(fingerprint)) {
      return Forgotten{};
    }
    return New{};
  }
  if (it->second.digest != digest) return Mismatch{};
  if (const auto* answer = std::get_if<LoggedAnswer>(&it->second.state)) return *answer;
  return std::get<InProgress>(it->second.state);
}

void CommandLog::Begin(const SharedText& key, uint64_t digest, InProgress in_progress) {
  entries_[key] = Entry{digest, in_progress, false, false, ++last_run_};
}

void CommandLog::Abandon(const SharedText& key) {
  const auto it = entries_.find(key);
  if (it != entries_.end() && std::holds_alternative<InProgress>(it->second.state))
    entries_.erase(it);
}

void CommandLog::GiveUp(const SharedText& key) {
  if (entries_.erase(key) > 0) AddFingerprint(key);
}

void CommandLog::Finish(const SharedText& key, LoggedAnswer answer, bool pinned, BootTime now) {
  const auto it = entries_.find(key);
  if (it == entries_.end()) return;
  it->second.state = std::move(answer);
  it->second.pinned = pinned;
  if (!pinned) return NoteEnded(key, it->second, now);
  pinned_bytes_ += BytesOfEntry(key, it->second);
}

void CommandLog::Unpin(const SharedText& key, BootTime now) {
  const auto it = entries_.find(key);
  if (it == entries_.end() || !it->second.pinned) return;
  it->second.pinned = false;
  pinned_bytes_ -= BytesOfEntry(key, it->second);
  NoteEnded(key, it->second, now);
}

size_t CommandLog::BytesOfEntry(const SharedText& key, const Entry& entry) {
  const auto* answer = std::get_if<LoggedAnswer>(&entry.state);
  // The key is stored twice: in the map, and in the list of ended commands.
  return 2 * key.size() + (answer == nullptr ? 0 : BytesOf(*answer));
}

void CommandLog::NoteEnded(const SharedText& key, const Entry& entry, BootTime now) {
  const size_t bytes = BytesOfEntry(key, entry);
  ended_.push_back(Ended{key, entry.run, now, bytes});
  ended_bytes_ += bytes;
  Evict(now);
}

void CommandLog::NoteReplayed(const SharedText& key) {
  const auto it = entries_.find(key);
  if (it != entries_.end()) it->second.replayed = true;
}

bool CommandLog::Undo(const SharedText& key) {
  const auto it = entries_.find(key);
  if (it == entries_.end() || it->second.replayed) return false;
  if (!std::holds_alternative<LoggedAnswer>(it->second.state)) return false;
  if (it->second.pinned) pinned_bytes_ -= BytesOfEntry(key, it->second);
  entries_.erase(it);
  return true;
}

void CommandLog::Evict(BootTime now) {
  while (!ended_.empty() &&
         (ended_.size() > limits::kRememberedCommands || ended_bytes_ > limits::kRememberedBytes ||
          ended_.front().at + limits::kCommandMemory <= now)) {
    const auto it = entries_.find(ended_.front().key);
    if (it != entries_.end() && it->second.run == ended_.front().run) {
      AddFingerprint(it->first);
      entries_.erase(it);
    }
    ended_bytes_ -= ended_.front().bytes;
    ended_.pop_front();
  }
}

void CommandLog::AddFingerprint(const SharedText& key) {
  if (fingerprints_.size() >= limits::kForgottenCommands / 2) {
    older_fingerprints_ = std::move(fingerprints_);
    fingerprints_.clear();
  }
  fingerprints_.insert(FingerprintOf(key));
}

}  // namespace holdfast::engine
