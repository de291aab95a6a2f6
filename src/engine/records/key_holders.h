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
  static std::vector<HolderState> Of(const Key& key, BootTime now);
};

}  // namespace holdfast::engine
