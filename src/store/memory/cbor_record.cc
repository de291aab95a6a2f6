// SPDX-License-Identifier: Apache-2.0
#include "src/store/memory/cbor_record.h"

#include <algorithm>
#include <cstdint>
#include <nlohmann/json.hpp>
#include <vector>

#include "src/store/table/record_numbers.h"

namespace holdfast::memory {
namespace {

using nlohmann::json;

// 1: exclusive holds only.
constexpr int kLastFormat = 2;

// Each returns false if the field is missing or has another type.
bool Read(const json& object, const char* field, SharedText& out) {
  const auto it = object.find(field);
  if (it == object.end() || !it->is_string()) return false;
  out = it->get_ref<const std::string&>();
  return true;
}

bool Read(const json& object, const char* field, int64_t& out) {
  const auto it = object.find(field);
  if (it == object.end() || !it->is_number_integer()) return false;
  out = it->get<int64_t>();
  return true;
}

bool Read(const json& object, const char* field, uint64_t& out) {
  int64_t number = 0;
  if (!Read(object, field, number)) return false;
  out = static_cast<uint64_t>(std::max<int64_t>(number, 0));
  return true;
}

bool Read(const json& object, const char* field, uint32_t& out) {
  int64_t number = 0;
  if (!Read(object, field, number)) return false;
  out = table::CountFrom(number);
  return true;
}

bool Read(const json& object, const char* field, BootTime& out) {
  int64_t nanos = 0;
  if (!Read(object, field, nanos)) return false;
  out = BootTime::FromNanos(nanos);
  return true;
}

bool Read(const json& object, const char* field, absl::Duration& out) {
  int64_t nanos = 0;
  if (!Read(object, field, nanos)) return false;
  out = absl::Nanoseconds(nanos);
  return true;
}

bool Read(const json& object, const char* field, Mode& out) {
  int64_t number = 0;
  if (!Read(object, field, number)) return false;
  out = table::ModeFrom(number);
  return true;
}

bool Read(const json& object, const char* field, decltype(table::HoldRecord::ops)& out) {
  const auto it = object.find(field);
  if (it == object.end() || !it->is_array()) return false;
  for (const json& item : *it) {
    if (!item.is_string()) return false;
    out.push_back(item.get_ref<const std::string&>());
  }
  return true;
}

bool Read(const json& object, const char* field, std::vector<BootTime>& out) {
  const auto it = object.find(field);
  if (it == object.end() || !it->is_array()) return false;
  for (const json& item : *it) {
    if (!item.is_number_integer()) return false;
    out.push_back(BootTime::FromNanos(item.get<int64_t>()));
  }
  return true;
}

bool Decode(const json& object, int64_t format, table::HoldRecord& hold) {
  return object.is_object() && Read(object, "owner", hold.owner) &&
         Read(object, "id", hold.hold_id) && Read(object, "session", hold.session) &&
         Read(object, "epoch", hold.epoch) && Read(object, "count", hold.count) &&
         (format == 1 ||
          (Read(object, "number", hold.number) && Read(object, "delay", hold.release_delay))) &&
         Read(object, "granted", hold.granted_at) && Read(object, "deadline", hold.deadline) &&
         Read(object, "max", hold.max_hold_end) && Read(object, "min", hold.min_until) &&
         Read(object, "note", hold.note) && Read(object, "ops", hold.ops);
}

// Null for invalid bytes. The library throws at an impossible length even if it is told not to.
json ParseCbor(absl::string_view bytes) {
  try {
    return json::from_cbor(bytes.begin(), bytes.end());
  } catch (const json::exception&) {
    return nullptr;
  }
}

}  // namespace

std::optional<NamedRecord> DecodeCborRecord(absl::string_view bytes) {
  const json object = ParseCbor(bytes);
  NamedRecord named;
  int64_t format = 0;
  if (!object.is_object() || !Read(object, "v", format) || format < 1 || format > kLastFormat ||
      !Read(object, "ns", named.name.ns) || !Read(object, "key", named.name.key) ||
      !Read(object, "token", named.record.token) ||
      !Read(object, "kept", named.record.kept_until)) {
    return std::nullopt;
  }
  table::KeyRecord& record = named.record;
  if (format > 1 && (!Read(object, "mode", record.mode) || !Read(object, "limit", record.limit) ||
                     !Read(object, "kept_permits", record.kept_permits))) {
    return std::nullopt;
  }
  const auto holds = object.find("holds");
  if (holds == object.end() || !holds->is_array()) return std::nullopt;
  for (const json& item : *holds) {
    if (!Decode(item, format, record.holds.Add({}))) return std::nullopt;
  }
  return named;
}

}  // namespace holdfast::memory
