// SPDX-License-Identifier: Apache-2.0
//
// Stores keep one text for each hold. It is the note, followed by the trace context if the acquire
// had one. So every store and every daemon has both, and the stored formats are unchanged.
#pragma once

#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "src/base/shared_text.h"

namespace holdfast::engine {

// Notes cannot contain NUL.
inline constexpr absl::string_view kTraceparentMark("\0traceparent=", 13);

inline void AppendTraceparent(const SharedText& traceparent, SharedText& note) {
  if (!traceparent.empty()) note = absl::StrCat(note, kTraceparentMark, traceparent);
}

// Views into a stored note.
struct NoteParts {
  absl::string_view note;
  absl::string_view traceparent;
};

inline NoteParts SplitNote(absl::string_view stored) {
  const size_t mark = stored.find(kTraceparentMark);
  if (mark == absl::string_view::npos) return {stored, {}};
  return {stored.substr(0, mark), stored.substr(mark + kTraceparentMark.size())};
}

}  // namespace holdfast::engine
