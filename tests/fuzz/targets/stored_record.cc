// SPDX-License-Identifier: Apache-2.0
#include <google/protobuf/stubs/logging.h>

#include <nlohmann/json.hpp>

#include "src/base/limits.h"
#include "src/base/lock_modes.h"
#include "src/store/memory/record_codec.h"
#include "src/store/table/record_numbers.h"
#include "src/store/versioned/news_codec.h"
#include "src/store/versioned/state_codec.h"
#include "src/store/zookeeper/record_text.h"
#include "tests/fuzz/target.h"

namespace holdfast::fuzz {
namespace {

constexpr BootTime kNow = BootTime::FromNanos(3'600'000'000'000);
constexpr versioned::CodecTime kCodecTime = {kNow, 1'800'000'000'000};

std::string EmbeddedBytes(const KeyName& name, const table::KeyRecord& record) {
  memory::RecordEncoder encoder;
  std::string bytes(encoder.Take(name, record), '\0');
  encoder.WriteTo(bytes.data());
  return bytes;
}

std::string VersionedBytes(const versioned::KeyState& state, versioned::Moments moments) {
  uint64_t tag = 0;
  return versioned::EncodeState(state, kCodecTime, moments, [&tag] { return ++tag; });
}

bool ReadEmbedded(absl::string_view input) {
  const std::optional<memory::NamedRecord> read = memory::DecodeRecord(input);
  if (read.has_value() && read->part_of != 0) {
    Require(read->record.holds.size() == 1, "the row of a hold has exactly one");
    return true;
  }
  if (!read.has_value() || !table::IsInRange(read->record, kNow)) return false;
  const auto again = memory::DecodeRecord(EmbeddedBytes(read->name, read->record));
  Require(again.has_value() && again->record.token == read->record.token &&
              again->record.holds.size() == read->record.holds.size(),
          "an embedded record survives being written again");
  return true;
}

bool ReadVersioned(absl::string_view input) {
  versioned::Moments moments;
  const auto state = versioned::DecodeState({{7}, std::string(input)}, kCodecTime, moments);
  if (!state.has_value()) return false;
  versioned::KeepFor(*state, kNow);
  if (state->record.has_value()) {
    const int64_t token = state->record->token;
    Require(token >= 0 && token <= limits::kMaxToken, "a stored token is in range");
  }
  const std::string written = VersionedBytes(*state, moments);
  Require(versioned::DecodeState({{8}, written}, kCodecTime, moments).has_value(),
          "a versioned record survives being written again");
  return true;
}

bool ReadZooKeeper(absl::string_view input) {
  const std::optional<zookeeper::RecordText> read = zookeeper::DecodeRecord(input);
  if (!read.has_value()) return false;
  const auto again = zookeeper::DecodeRecord(zookeeper::EncodeRecord(*read));
  Require(again.has_value() && again->marker == read->marker && again->value == read->value,
          "a ZooKeeper node survives being written again");
  return true;
}

bool RunStoredRecord(absl::string_view input) {
  const google::protobuf::LogSilencer quiet;
  for (const KeyNews& news : versioned::DecodeNews(input, /*revision=*/7)) {
    Require(IsKnown(news.mode), "an event has a known mode");
  }
  const bool embedded = ReadEmbedded(input);
  const bool in_service = ReadVersioned(input);
  return ReadZooKeeper(input) || embedded || in_service;
}

std::vector<std::string> StoredRecordSeeds() {
  table::HoldRecord hold;
  hold.owner = "an-owner-of-16-bytes";
  hold.hold_id = "h";
  hold.session = "s";
  hold.count = 2;
  hold.granted_at = kNow;
  hold.deadline = kNow + absl::Seconds(30);
  hold.ops = {"op"};
  table::KeyRecord record;
  record.token = 4096;
  record.holds.Add(hold);
  versioned::KeyState state;
  state.record = record;
  state.passed_over = {"daemon"};
  KeyNews news;
  news.name = {"default", "k"};
  news.hold_id = "h";
  const std::vector<uint8_t> cbor = nlohmann::json::to_cbor(nlohmann::json::parse(R"({
      "v": 2, "ns": "default", "key": "k", "token": 5, "kept": 0, "mode": 1, "limit": 0, "kept_permits": [],
      "holds": [{"owner": "an-owner-of-16-bytes", "id": "h", "session": "s", "epoch": 1, "count": 1, "number": 0, "delay": 0,
                 "granted": 1, "deadline": 2, "max": 3, "min": 0, "note": "", "ops": ["op"]}]})"));
  return {EmbeddedBytes({"default", "k"}, record),
          std::string(cbor.begin(), cbor.end()),
          VersionedBytes(state, {}),
          versioned::EncodeNews({news}),
          zookeeper::EncodeRecord({"k3j8x", absl::Minutes(1), "value"}),
          "\xa1\x61v\x9b\x94\x9a\x8f\x8b\xff\x93\x6b\x65",
          "\x08\x03\x50\x07"};
}

}  // namespace

Target StoredRecordTarget() { return {"stored_record", RunStoredRecord, StoredRecordSeeds}; }

}  // namespace holdfast::fuzz
