// SPDX-License-Identifier: Apache-2.0
//
// Who holds a key, for responses and deadlock detection: this engine's own holds, or the holders
// that the store last reported. Owns that report, which lies in the key's record.
#pragma once

#include <vector>

#include "src/engine/records/key.h"

namespace holdfast::engine {

class KeyHolders {
 public:
  static void NoteInStore(const Key& key, std::vector<HolderState> holders, BootTime asked);
  static void ForgetInStore(const Key& key, absl::string_view hold_id);
  // With their ages and remaining leases as of `now`.
  static std::vector<HolderState> Of(const Key& key, const Turn& turn);

  // The store has granted the key or found it busy (true), or has failed (false).
  static void NoteTaken(const Key& key, bool taken);
  // Whether a waiter may be told that the key is busy. Without the store's word, an outage would
  // look the same.
  static bool IsKnownTaken(const Key& key, BootTime now);
};

}  // namespace holdfast::engine
