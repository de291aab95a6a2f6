// SPDX-License-Identifier: Apache-2.0
#include "server/fleet/records_codec.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_split.h"
#include "server/codec/convert.h"
#include "server/fleet/records.pb.h"
#include "src/base/lock_modes.h"
#include "src/engine/api/stored_note.h"
#include "src/engine/telemetry/stats.h"

namespace holdfast::server {
namespace {

namespace stored = fleet::stored;
using engine::HistoryEvent;

constexpr size_t kMaxPublishedNoteBytes = 200;
constexpr int kMissedHeartbeats = 3;

// The stored form of a note, with the note itself cut to a length that suits a shared entry.
std::string ShortNote(absl::string_view stored_note) {
  const engine::NoteParts parts = engine::SplitNote(stored_note);
  absl::string_view start = parts.note.substr(0, kMaxPublishedNoteBytes);
  while (!IsUtf8(start)) start.remove_suffix(1);
  SharedText note = start;
  engine::AppendTraceparent(parts.traceparent, note);
  return std::string(note);
}

absl::Duration Since(int64_t unix_ms, Moment now) {
  return std::max(absl::Milliseconds(now.unix_ms) - absl::Milliseconds(unix_ms),
                  absl::ZeroDuration());
}

// The store's own measure does not depend on the machines' clocks.
absl::Duration AgeOf(const Directory::Entry& entry, int64_t written_unix_ms, Moment now) {
  return entry.age.value_or(Since(written_unix_ms, now));
}

void Fill(const engine::ClientInfo& client, stored::Client& to) {
  to.set_name(client.name);
  to.set_host(client.host);
  to.set_pid(client.pid);
  to.set_principal(client.principal);
  to.set_peer(client.peer);
  to.set_daemon_id(client.daemon_id);
  to.set_daemon_host(client.daemon_host);
}

engine::ClientPtr ClientOf(const stored::Client& client) {
  return std::make_shared<engine::ClientInfo>(
      engine::ClientInfo{.name = client.name(),
                         .host = client.host(),
                         .pid = client.pid(),
                         .principal = client.principal(),
                         .peer = client.peer(),
                         .daemon_id = client.daemon_id(),
                         .daemon_host = client.daemon_host()});
}

// Owners are secrets, so only their fingerprints are published.
void Fill(const HistoryEvent& event, Moment now, stored::Event& to) {
  to.set_kind(static_cast<uint32_t>(event.kind));
  to.set_loss_reason(static_cast<uint32_t>(event.reason));
  to.set_unix_ms(now.unix_ms - absl::ToInt64Milliseconds(now.boot - event.at));
  if (!event.granted.is_infinite()) {
    to.set_held_for_ms(absl::ToInt64Milliseconds(event.at - event.granted));
  }
  to.set_namespace_(std::string(event.name.ns));
  to.set_key(std::string(event.name.key));
  if (!event.owner.empty()) to.set_owner_fingerprint(OwnerFingerprint(event.owner));
  to.set_hold_id(std::string(event.hold_id));
  to.set_token(event.token);
  to.set_note(ShortNote(event.note));
  to.set_actor(std::string(event.actor));
  if (event.client != nullptr) Fill(*event.client, *to.mutable_client());
  to.set_has_result(event.exit_code.has_value());
  to.set_exit_code(event.exit_code.value_or(0));
  to.set_not_acquired_reason(event.not_acquired);
  to.set_error_reason(static_cast<uint32_t>(event.error));
  to.set_limit(event.limit);
}

std::optional<HistoryEvent> EventOf(const stored::Event& event, Moment now) {
  if (event.kind() < 1 || event.kind() > v1::HistoryEventKind_MAX || event.loss_reason() < 1 ||
      event.loss_reason() >= engine::kLossReasonNames.size()) {
    return std::nullopt;
  }
  const auto kind = static_cast<HistoryEvent::Kind>(event.kind());
  const BootTime at = now.boot - Since(event.unix_ms(), now);
  return HistoryEvent{
      .kind = kind,
      .reason = static_cast<LossReason>(event.loss_reason()),
      .at = at,
      .granted = kind == HistoryEvent::Kind::kLost || event.held_for_ms() > 0
                     ? at - absl::Milliseconds(event.held_for_ms())
                     : BootTime::Infinite(),
      .token = event.token(),
      .name = {event.namespace_(), event.key()},
      .hold_id = event.hold_id(),
      .note = event.note(),
      .actor = event.actor(),
      .client = ClientOf(event.client()),
      .fingerprint = event.owner_fingerprint(),
      .exit_code = event.has_result() ? std::optional(event.exit_code()) : std::nullopt,
      .not_acquired = static_cast<uint8_t>(event.not_acquired_reason()),
      .error = static_cast<Reason>(event.error_reason()),
      .limit = event.limit()};
}

void Fill(const engine::WaiterInLine& waiter, stored::Waiters::Waiter& to) {
  to.set_owner_fingerprint(OwnerFingerprint(waiter.owner));
  to.set_note(ShortNote(waiter.note));
  to.set_mode(static_cast<uint32_t>(waiter.mode));
  to.set_number(waiter.number);
  to.set_limit(waiter.limit);
  to.set_waiting_for_ms(absl::ToInt64Milliseconds(waiter.waiting_for));
  to.set_gives_up_in_ms(absl::ToInt64Milliseconds(waiter.gives_up_in));
  if (waiter.client != nullptr) Fill(*waiter.client, *to.mutable_client());
}

std::string LineOf(const google::protobuf::MessageLite& record) {
  return absl::Base64Escape(record.SerializeAsString()) + "\n";
}

// A line that was written twice counts once.
template <typename Record>
std::vector<Record> RecordsIn(const Directory::Entry& entry) {
  std::vector<Record> records;
  absl::flat_hash_set<absl::string_view> seen;
  for (const absl::string_view line : absl::StrSplit(entry.value, '\n', absl::SkipEmpty())) {
    std::string bytes;
    Record record;
    if (seen.insert(line).second && absl::Base64Unescape(line, &bytes) &&
        record.ParseFromString(bytes)) {
      records.push_back(std::move(record));
    }
  }
  return records;
}

}  // namespace

std::string HistoryNameOf(const KeyName& name) {
  return OwnerFingerprint(name.ToString()).substr(0, 2);
}

std::string EncodeClient(const engine::ClientInfo& client) {
  stored::Client record;
  Fill(client, record);
  return record.SerializeAsString();
}

engine::ClientPtr DecodeClient(const Directory::Entry& entry) {
  stored::Client record;
  return record.ParseFromString(entry.value) ? ClientOf(record) : nullptr;
}

std::string EncodeDaemon(const DaemonRecord& daemon, absl::Duration interval, Moment now) {
  stored::Heartbeat record;
  record.set_daemon(daemon.info.SerializeAsString());
  record.set_written_unix_ms(now.unix_ms);
  record.set_interval_ms(absl::ToInt64Milliseconds(interval));
  for (const HistoryEvent& grant : daemon.holds) Fill(grant, now, *record.add_holds());
  return record.SerializeAsString();
}

std::optional<DaemonRecord> DecodeDaemon(const Directory::Entry& entry, Moment now) {
  stored::Heartbeat record;
  DaemonRecord daemon;
  if (!record.ParseFromString(entry.value) || !daemon.info.ParseFromString(record.daemon()) ||
      daemon.info.daemon_id() != entry.name) {
    return std::nullopt;
  }
  const absl::Duration age = AgeOf(entry, record.written_unix_ms(), now);
  if (age > kKeepDaemon) return std::nullopt;
  ToMessage(age, *daemon.info.mutable_since_heartbeat());
  if (!daemon.is_gone() && age > kMissedHeartbeats * absl::Milliseconds(record.interval_ms())) {
    daemon.info.set_state(v1::DAEMON_STATE_DEAD);
  }
  for (const stored::Event& hold : record.holds()) {
    if (auto grant = EventOf(hold, now)) daemon.holds.push_back(*std::move(grant));
  }
  return daemon;
}

std::string EncodeWaiters(absl::Span<const engine::KeyWaiters> keys, Moment now) {
  stored::Waiters record;
  record.set_written_unix_ms(now.unix_ms);
  for (const engine::KeyWaiters& waiters : keys) {
    stored::Waiters::Key& key = *record.add_keys();
    key.set_namespace_(std::string(waiters.name.ns));
    key.set_key(std::string(waiters.name.key));
    key.set_count(waiters.count);
    key.set_barging(waiters.barging);
    for (const engine::WaiterInLine& waiter : waiters.first) Fill(waiter, *key.add_first());
  }
  return record.SerializeAsString();
}

std::vector<engine::KeyWaiters> DecodeWaiters(const Directory::Entry& entry, Moment now) {
  stored::Waiters record;
  if (!record.ParseFromString(entry.value) || !IsUtf8(entry.name)) return {};
  const absl::Duration age = AgeOf(entry, record.written_unix_ms(), now);
  if (age > kKeepWaiters) return {};
  std::vector<engine::KeyWaiters> keys;
  for (const stored::Waiters::Key& key : record.keys()) {
    engine::KeyWaiters& waiters = keys.emplace_back(
        engine::KeyWaiters{{key.namespace_(), key.key()}, key.count(), key.barging()});
    for (const stored::Waiters::Waiter& waiter : key.first()) {
      const LockMode* const mode = FindLockMode(waiter.mode());
      if (mode == nullptr) continue;
      waiters.first.push_back(
          {.daemon = entry.name,
           .owner = {},
           .note = waiter.note(),
           .mode = mode->mode,
           .fifo = waiter.number() > 0,
           .waiting_for = absl::Milliseconds(waiter.waiting_for_ms()) + age,
           .gives_up_in =
               std::max(absl::Milliseconds(waiter.gives_up_in_ms()) - age, absl::ZeroDuration()),
           .number = waiter.number(),
           .client = waiter.has_client() ? ClientOf(waiter.client()) : nullptr,
           .fingerprint = waiter.owner_fingerprint(),
           .limit = waiter.limit()});
    }
  }
  return keys;
}

std::string EncodeMove(const std::string& from, uint64_t locks, const std::string& to, Moment now) {
  stored::Move record;
  record.set_from_daemon_id(from);
  record.set_to_daemon_id(to);
  record.set_locks(locks);
  record.set_unix_ms(now.unix_ms);
  return LineOf(record);
}

std::vector<Move> DecodeMoves(const Directory::Entry& entry, Moment now) {
  std::vector<Move> moves;
  for (const stored::Move& record : RecordsIn<stored::Move>(entry)) {
    moves.push_back({record.from_daemon_id(), record.locks(), Since(record.unix_ms(), now)});
  }
  return moves;
}

std::string EncodeJobClaim(const JobClaim& claim) {
  stored::JobClaim record;
  record.set_namespace_(std::string(claim.name.ns));
  record.set_key(std::string(claim.name.key));
  record.set_claimed_unix_ms(claim.claimed_unix_ms);
  record.set_used_unix_ms(claim.used_unix_ms);
  record.set_established(claim.established);
  return LineOf(record);
}

std::optional<JobClaim> DecodeJobClaim(const Directory::Entry& entry, Moment now) {
  // A Redlock returns a line for each version that its servers have.
  const std::vector<stored::JobClaim> records = RecordsIn<stored::JobClaim>(entry);
  const auto latest = std::ranges::max_element(records, {}, &stored::JobClaim::used_unix_ms);
  if (latest == records.end() || Since(latest->used_unix_ms(), now) > kKeepJobs)
    return std::nullopt;
  return JobClaim{{latest->namespace_(), latest->key()},
                  latest->claimed_unix_ms(),
                  latest->used_unix_ms(),
                  latest->established()};
}

std::string EncodeEvent(const HistoryEvent& event, Moment now) {
  stored::Event record;
  Fill(event, now, record);
  return LineOf(record);
}

std::vector<HistoryEvent> DecodeEvents(const Directory::Entry& entry, Moment now,
                                       absl::Duration keep) {
  std::vector<HistoryEvent> events;
  for (const stored::Event& record : RecordsIn<stored::Event>(entry)) {
    if (Since(record.unix_ms(), now) > keep) continue;
    if (auto event = EventOf(record, now)) events.push_back(*std::move(event));
  }
  std::ranges::stable_sort(events, {}, &HistoryEvent::at);
  return events;
}

}  // namespace holdfast::server
