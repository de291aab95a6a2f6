// SPDX-License-Identifier: Apache-2.0
#include "src/store/versioned/state_codec.h"

#include <algorithm>
#include <cstddef>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "src/base/limits.h"
#include "src/store/table/record_numbers.h"
#include "src/store/table/record_rules.h"
#include "src/store/versioned/batch_tokens.h"
#include "src/store/versioned/state.pb.h"

namespace holdfast::versioned {
namespace {

constexpr int64_t kFormat = 1;
constexpr absl::Duration kWallClockAllowance = absl::Seconds(1);

// Encodes moments. Equal ones share a tag, and known ones keep theirs.
class Writer {
 public:
  Writer(BootTime now, const Moments& before, const std::function<uint64_t()>& new_tag)
      : now_(now), before_(before), new_tag_(new_tag) {
    for (const auto& [tag, moment] : before) tags_.emplace(LatestOf(moment).nanos(), tag);
  }

  // Unset moments are not written.
  template <typename Message>
  void Set(BootTime time, Message* to) {
    if (time == BootTime()) return;
    if (time.is_infinite()) {
      to->set_left_ns(INT64_MAX);
      return;
    }
    const auto [it, is_new] = tags_.try_emplace(time.nanos(), 0);
    if (is_new) it->second = new_tag_();
    to->set_left_ns(time.nanos() - now_.nanos());
    to->set_tag(it->second);
    const auto known = before_.find(it->second);
    written_.emplace(it->second, known != before_.end() ? known->second : ExactTime{time});
  }
  Moments Take() { return std::move(written_); }

 private:
  const BootTime now_;
  const Moments& before_;
  const std::function<uint64_t()>& new_tag_;
  absl::flat_hash_map<int64_t, uint64_t> tags_;
  Moments written_;
};

class Reader {
 public:
  Reader(BootTime seen, absl::Duration age, const Moments& before)
      : seen_(seen), age_(age), before_(before) {}

  BootTime Get(const stored::Time& from) {
    if (from.tag() == 0) return from.left_ns() == INT64_MAX ? BootTime::Infinite() : BootTime();
    Moment moment = UpperBound{seen_ + (absl::Nanoseconds(from.left_ns()) - age_)};
    const auto known = before_.find(from.tag());
    if (known != before_.end() && LatestOf(known->second) <= LatestOf(moment))
      moment = known->second;
    return LatestOf(read_.emplace(from.tag(), moment).first->second);
  }
  Moments Take() { return std::move(read_); }

 private:
  const BootTime seen_;
  const absl::Duration age_;
  const Moments& before_;
  Moments read_;
};

void Write(const table::HoldRecord& hold, Writer& times, stored::Hold& to) {
  to.set_owner(std::string(hold.owner));
  to.set_hold_id(std::string(hold.hold_id));
  to.set_session(std::string(hold.session));
  to.set_epoch(static_cast<int64_t>(hold.epoch));
  to.set_count(hold.count);
  to.set_number(hold.number);
  to.set_release_delay_ns(absl::ToInt64Nanoseconds(hold.release_delay));
  times.Set(hold.granted_at, to.mutable_granted_at());
  times.Set(hold.deadline, to.mutable_deadline());
  times.Set(hold.max_hold_end, to.mutable_max_hold_end());
  times.Set(hold.min_until, to.mutable_min_until());
  to.set_note(std::string(hold.note));
  for (const SharedText& op : hold.ops) to.add_ops(std::string(op));
  for (const table::OpOfAttempt& op : hold.others_ops) {
    stored::OpOfAttempt& other = *to.add_others_ops();
    other.set_op_id(std::string(op.op_id));
    other.set_attempt(std::string(op.attempt));
  }
}

table::HoldRecord Read(const stored::Hold& from, int64_t revision, Reader& times) {
  table::HoldRecord hold;
  hold.owner = from.owner();
  hold.hold_id = from.hold_id();
  hold.session = from.session();
  hold.epoch = static_cast<uint64_t>(std::max<int64_t>(from.epoch(), 0));
  hold.count = table::CountFrom(from.count());
  hold.number = TokenOf(from.number(), revision);
  hold.release_delay = absl::Nanoseconds(from.release_delay_ns());
  hold.granted_at = times.Get(from.granted_at());
  hold.deadline = times.Get(from.deadline());
  hold.max_hold_end = times.Get(from.max_hold_end());
  hold.min_until = times.Get(from.min_until());
  hold.note = from.note();
  hold.ops.assign(from.ops().begin(), from.ops().end());
  for (const stored::OpOfAttempt& op : from.others_ops()) {
    hold.others_ops.push_back({op.op_id(), op.attempt()});
  }
  return hold;
}

void WriteRecord(const table::KeyRecord& record, Writer& times, stored::Record& to) {
  to.set_mode(static_cast<int64_t>(record.mode));
  to.set_limit(record.limit);
  to.set_token(record.token);
  times.Set(record.kept_until, to.mutable_kept_until());
  for (const BootTime kept : record.kept_permits) times.Set(kept, to.add_kept_permits());
  for (const table::HoldRecord& hold : record.holds) Write(hold, times, *to.add_holds());
  to.set_reserved(std::string(record.reserved));
  times.Set(record.writer_until, to.mutable_writer_until());
  to.set_token_is_open(record.token_is_open);
}

table::KeyRecord ReadRecord(const stored::Record& from, int64_t revision, Reader& times) {
  table::KeyRecord record;
  record.mode = table::ModeFrom(from.mode());
  record.limit = table::CountFrom(from.limit());
  record.token = TokenOf(from.token(), revision);
  record.kept_until = times.Get(from.kept_until());
  for (const stored::Time& kept : from.kept_permits()) {
    record.kept_permits.push_back(times.Get(kept));
  }
  for (const stored::Hold& hold : from.holds()) record.holds.Add(Read(hold, revision, times));
  record.reserved = from.reserved();
  record.writer_until = times.Get(from.writer_until());
  record.token_is_open = from.token_is_open();
  return record;
}

void WriteWaitQueue(const KeyState& state, BootTime now, Writer& times, stored::Record& to) {
  absl::flat_hash_map<SharedText, uint32_t> indexes;
  const auto index_of = [&](const SharedText& daemon) {
    const auto [it, is_new] = indexes.try_emplace(daemon, static_cast<uint32_t>(indexes.size()));
    if (is_new) to.add_daemons(std::string(daemon));
    return it->second;
  };
  const size_t waiters = std::min(state.line.size(), kMaxStoredWaiters);
  for (size_t i = 0; i < waiters; ++i) {
    stored::QueueEntry& waiter = *to.add_line();
    waiter.set_daemon(index_of(state.line[i].place.daemon));
    waiter.set_number(state.line[i].place.number);
    waiter.set_waited_ms(absl::ToInt64Milliseconds(now - state.line[i].since));
    if (i == 0 || state.line[i].place.number == 0) {
      times.Set(state.line[i].since, waiter.mutable_since());
    }
  }
  for (const SharedText& daemon : state.passed_over) to.add_passed_over(index_of(daemon));
  for (const auto& [daemon, time] : state.claim_times) {
    const int index = static_cast<int>(index_of(daemon));
    to.mutable_claim_ms()->Resize(std::max(to.claim_ms_size(), index + 1), 0);
    to.set_claim_ms(index, static_cast<uint32_t>(absl::ToInt64Milliseconds(time)));
  }
}

bool ReadWaitQueue(const stored::Record& from, BootTime seen, Reader& times, KeyState& state) {
  const auto count = static_cast<uint32_t>(from.daemons_size());
  for (const stored::QueueEntry& waiter : from.line()) {
    if (waiter.daemon() >= count || waiter.waited_ms() < 0) return false;
    state.line.push_back({{from.daemons(static_cast<int>(waiter.daemon())), waiter.number()},
                          waiter.has_since() ? times.Get(waiter.since())
                                             : seen - absl::Milliseconds(waiter.waited_ms())});
  }
  // Each time is an upper bound, so it bounds those in front of it too. That keeps their order.
  BootTime latest = seen;
  for (size_t i = state.line.size(); i-- > 0;) {
    latest = state.line[i].since = std::min(state.line[i].since, latest);
  }
  for (int i = 0; i < std::min(from.claim_ms_size(), from.daemons_size()); ++i) {
    const absl::Duration time = std::min(absl::Milliseconds(from.claim_ms(i)), kLongestClaimTime);
    if (time > limits::kClaimTime) state.claim_times[from.daemons(i)] = time;
  }
  for (const uint32_t index : from.passed_over()) {
    if (index >= count) return false;
    state.passed_over.push_back(from.daemons(static_cast<int>(index)));
  }
  return true;
}

}  // namespace

const table::HoldRecord* KeyState::FindHold(const SharedText& hold_id) const {
  if (!record.has_value()) return nullptr;
  for (const table::HoldRecord& hold : record->holds) {
    if (hold.hold_id == hold_id) return &hold;
  }
  return nullptr;
}

// A wall clock can be set. So the service's counts only as far as the wall clocks of the writer and
// the reader confirm it.
absl::Duration AgeOf(const Snapshot& snapshot, int64_t written_unix_ms, int64_t now_unix_ms) {
  if (written_unix_ms <= 0 || now_unix_ms <= 0) return snapshot.age;
  const absl::Duration by_daemons = absl::Milliseconds(now_unix_ms - written_unix_ms);
  return std::max(snapshot.age, std::min(snapshot.wall_age, by_daemons) - kWallClockAllowance);
}

std::string EncodeState(const KeyState& state, CodecTime time, Moments& moments,
                        const std::function<uint64_t()>& new_tag) {
  Writer times(time.now, moments, new_tag);
  stored::Record to;
  to.set_format(kFormat);
  if (state.record.has_value()) WriteRecord(*state.record, times, to);
  WriteWaitQueue(state, time.now, times, to);
  if (state.paused_until > time.now) times.Set(state.paused_until, to.mutable_paused_until());
  to.set_written_unix_ms(time.unix_millis);
  moments = times.Take();
  return to.SerializeAsString();
}

std::optional<KeyState> DecodeState(const Snapshot& snapshot, CodecTime time, Moments& moments) {
  const std::string& bytes = snapshot.value;
  KeyState state;
  if (bytes.empty()) {
    moments.clear();
    return state;
  }
  stored::Record from;
  if (!from.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) return std::nullopt;
  if (from.format() != kFormat) return std::nullopt;
  const absl::Duration age = AgeOf(snapshot, from.written_unix_ms(), time.unix_millis);
  Reader times(time.now, age, moments);
  if (from.mode() != 0) {
    state.record = ReadRecord(from, snapshot.version.revision, times);
    if (!table::IsInRange(*state.record, time.now)) return std::nullopt;
  }
  if (!ReadWaitQueue(from, time.now - age, times, state)) return std::nullopt;
  state.paused_until = std::min(times.Get(from.paused_until()), time.now + kLongestPause);
  moments = times.Take();
  return state;
}

void SetTokens(KeyState& state, int64_t revision) {
  if (!state.record.has_value()) return;
  table::KeyRecord& record = *state.record;
  record.token = TokenOf(record.token, revision);
  for (size_t i = 0; i < record.holds.size(); ++i) {
    const int64_t number = TokenOf(record.holds[i].number, revision);
    if (number != record.holds[i].number) record.holds.Change(i).number = number;
  }
}

absl::Duration KeepFor(const KeyState& state, BootTime now) {
  BootTime last = state.line.empty() ? now : now + limits::kLineExpiry;
  if (state.record.has_value()) {
    const table::KeyRecord& record = *state.record;
    last = std::max({last, record.kept_until, record.writer_until});
    for (const BootTime kept : record.kept_permits) last = std::max(last, kept);
    for (const table::HoldRecord& hold : record.holds) last = std::max(last, table::EndOf(hold));
  }
  return std::max(last, state.paused_until) - now;
}

}  // namespace holdfast::versioned
