// SPDX-License-Identifier: Apache-2.0
//
// Encodes a key's record for the state directory (record.proto). It also decodes the earlier CBOR
// formats.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "absl/strings/string_view.h"
#include "src/base/names.h"
#include "src/store/table/lock_record.h"

namespace holdfast::memory {

struct NamedRecord {
  KeyName name;
  table::KeyRecord record;
  bool in_parts = false;  // each of its holds has a row of its own
  uint64_t part_of = 0;   // for such a row: its key's row; only the hold is then set
};

// Encodes one record at a time into the caller's memory, and reuses its own allocations.
class RecordEncoder {
 public:
  RecordEncoder();
  ~RecordEncoder();

  // Prepares a record, and returns its size in bytes.
  size_t Take(const KeyName& name, const table::KeyRecord& record);
  // The same for a key without its holds, and for one hold.
  size_t TakeWithoutHolds(const KeyName& name, const table::KeyRecord& record);
  size_t TakeHold(uint64_t row_of_key, const table::HoldRecord& hold);
  // Writes the record that was prepared last.
  void WriteTo(void* bytes) const;

 private:
  struct Message;
  const std::unique_ptr<Message> message_;
};

// nullopt if the bytes are not a record. Check its numbers with table::IsInRange().
std::optional<NamedRecord> DecodeRecord(absl::string_view bytes);

}  // namespace holdfast::memory
