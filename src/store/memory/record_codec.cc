// SPDX-License-Identifier: Apache-2.0
#include "src/store/memory/record_codec.h"

#include <algorithm>
#include <tuple>

#include "src/store/memory/cbor_record.h"
#include "src/store/memory/record.pb.h"
#include "src/store/table/record_numbers.h"

namespace holdfast::memory {
namespace {

// 1 and 2: CBOR.
constexpr int64_t kFormat = 3;
constexpr int64_t kFormatOfParts = 4;
// The tag of `format`, which no CBOR map begins with.
constexpr char kFirstByte = 0x08;

void Set(const table::HoldRecord& hold, stored::Hold& to) {
  to.mutable_owner()->assign(hold.owner.data(), hold.owner.size());
  to.set_hold_id(std::string(hold.hold_id));
  to.set_session(std::string(hold.session));
  to.set_epoch(static_cast<int64_t>(hold.epoch));
  to.set_count(hold.count);
  to.set_number(hold.number);
  to.set_release_delay(absl::ToInt64Nanoseconds(hold.release_delay));
  to.set_granted_at(hold.granted_at.nanos());
  to.set_deadline(hold.deadline.nanos());
  to.set_max_hold_end(hold.max_hold_end.nanos());
  to.set_min_until(hold.min_until.nanos());
  to.set_note(std::string(hold.note));
  for (const SharedText& op : hold.ops) to.add_ops(std::string(op));
  for (const table::OpOfAttempt& op : hold.others_ops) {
    stored::OpOfAttempt& other = *to.add_others_ops();
    other.set_op_id(std::string(op.op_id));
    other.set_attempt(std::string(op.attempt));
  }
}

void SetKey(int64_t format, const KeyName& name, const table::KeyRecord& record,
            stored::Record& to) {
  to.set_format(format);
  to.set_ns(std::string(name.ns));
  to.set_key(std::string(name.key));
  to.set_mode(static_cast<int64_t>(record.mode));
  to.set_limit(record.limit);
  to.set_token(record.token);
  to.set_kept_until(record.kept_until.nanos());
  for (const BootTime kept : record.kept_permits) to.add_kept_permits(kept.nanos());
}

void Get(const stored::Hold& from, table::HoldRecord& hold) {
  hold.owner = from.owner();
  hold.hold_id = from.hold_id();
  hold.session = from.session();
  hold.epoch = static_cast<uint64_t>(std::max<int64_t>(from.epoch(), 0));
  hold.count = table::CountFrom(from.count());
  hold.number = from.number();
  hold.release_delay = absl::Nanoseconds(from.release_delay());
  hold.granted_at = BootTime::FromNanos(from.granted_at());
  hold.deadline = BootTime::FromNanos(from.deadline());
  hold.max_hold_end = BootTime::FromNanos(from.max_hold_end());
  hold.min_until = BootTime::FromNanos(from.min_until());
  hold.note = from.note();
  hold.ops.assign(from.ops().begin(), from.ops().end());
  for (const stored::OpOfAttempt& op : from.others_ops()) {
    hold.others_ops.push_back({op.op_id(), op.attempt()});
  }
}

}  // namespace

struct RecordEncoder::Message {
  stored::Record record;
};

RecordEncoder::RecordEncoder() : message_(std::make_unique<Message>()) {}
RecordEncoder::~RecordEncoder() = default;

size_t RecordEncoder::Take(const KeyName& name, const table::KeyRecord& record) {
  stored::Record& to = message_->record;
  to.Clear();
  SetKey(kFormat, name, record, to);
  for (const table::HoldRecord& hold : record.holds) Set(hold, *to.add_holds());
  return to.ByteSizeLong();
}

size_t RecordEncoder::TakeWithoutHolds(const KeyName& name, const table::KeyRecord& record) {
  message_->record.Clear();
  SetKey(kFormatOfParts, name, record, message_->record);
  return message_->record.ByteSizeLong();
}

size_t RecordEncoder::TakeHold(uint64_t row_of_key, const table::HoldRecord& hold) {
  stored::Record& to = message_->record;
  to.Clear();
  to.set_format(kFormatOfParts);
  Set(hold, *to.add_holds());
  to.set_part_of(row_of_key);
  return to.ByteSizeLong();
}

void RecordEncoder::WriteTo(void* bytes) const {
  std::ignore = message_->record.SerializeWithCachedSizesToArray(static_cast<uint8_t*>(bytes));
}

std::optional<NamedRecord> DecodeRecord(absl::string_view bytes) {
  if (bytes.empty() || bytes[0] != kFirstByte) return DecodeCborRecord(bytes);
  stored::Record from;
  if (!from.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) return std::nullopt;
  NamedRecord named;
  named.in_parts = from.format() == kFormatOfParts;
  named.part_of = from.part_of();
  if (!named.in_parts && (from.format() != kFormat || named.part_of != 0)) return std::nullopt;
  if (named.part_of == 0 && (from.ns().empty() || from.key().empty())) return std::nullopt;
  if (named.in_parts && from.holds_size() != (named.part_of != 0 ? 1 : 0)) return std::nullopt;
  named.name = {from.ns(), from.key()};
  table::KeyRecord& record = named.record;
  record.mode = table::ModeFrom(from.mode());
  record.limit = table::CountFrom(from.limit());
  record.token = from.token();
  record.kept_until = BootTime::FromNanos(from.kept_until());
  for (const int64_t kept : from.kept_permits()) {
    record.kept_permits.push_back(BootTime::FromNanos(kept));
  }
  record.holds.Reserve(static_cast<size_t>(from.holds_size()));
  for (const stored::Hold& hold : from.holds()) Get(hold, record.holds.Add({}));
  return named;
}

}  // namespace holdfast::memory
