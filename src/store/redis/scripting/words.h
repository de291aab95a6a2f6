// SPDX-License-Identifier: Apache-2.0
//
// The constants that the scripts and the daemon share. Each is defined and explained in protocol/,
// and has a row in words.cc with the name in capitals by which the scripts know it. That name is
// replaced by the value before a script is loaded.
#pragma once

#include <string>

#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "absl/types/span.h"
#include "src/store/redis/scripting/script_text.h"

namespace holdfast::redis {

// Which side uses a constant. tests/unit/words_test.py checks that against the sources.
enum class Side { kBoth, kScripts, kDaemon };

struct Word {
  absl::string_view name;  // in the scripts
  std::string text;        // the Lua text that replaces it
  Side side;
};

absl::Span<const Word> SharedWords();

// The sizes from which the scripts treat a lock as large, and read only a part of it. Tests lower
// them to reach that code.
struct ScriptSizes {
  int small_lock_holds = 4;
  int small_lock_fields = 24;
  int force_page = 32;  // holds whose end one call fixes
};

// All constants of the scripts: the shared ones, and the limits of src/base/limits.h. `node`: the
// id in a cluster, or empty. `wide`: the server's integers have 64 bits. `sharded`: wake-ups go
// only to the servers of the key's hash slot.
WordTexts WordsOf(absl::Duration max_lease, int database, absl::string_view node, int major_version,
                  bool wide, bool sharded, const ScriptSizes& sizes);

}  // namespace holdfast::redis
