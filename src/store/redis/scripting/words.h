// SPDX-License-Identifier: Apache-2.0
//
// The words that the scripts and the daemon share. Each is a constant with its value and what it
// means (answer_words.h), and has a row here that gives it the name in capitals by which
// the scripts know it. The name is replaced before a script is loaded.
#pragma once

#include <string>

#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "absl/types/span.h"
#include "src/store/redis/scripting/script_text.h"

namespace holdfast::redis {

// Who says a word; tests/unit/words_test.py reads the sources for it.
enum class Side { kBoth, kScripts, kDaemon };

struct Word {
  absl::string_view name;  // as the scripts say it
  std::string text;        // what Redis reads instead
  Side side;
};

absl::Span<const Word> SharedWords();

// Tests change these to reach the code for large locks.
struct ScriptSizes {
  int small_lock_holds = 4;
  int small_lock_fields = 24;
  int force_page = 32;  // holds whose end one call fixes
};

// All that a script may say: those, and bounds of src/base/limits.h. `node`: of a cluster, or
// empty. `wide`: the server's numbers have 64 bits. `sharded`: what wakes waiters goes to the
// servers of the key's hash slot, not to all.
WordTexts WordsOf(absl::Duration max_lease, int database, absl::string_view node, int major_version,
                  bool wide, bool sharded, const ScriptSizes& sizes);

}  // namespace holdfast::redis
