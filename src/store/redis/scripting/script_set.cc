// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/scripting/script_set.h"

#include <cstdlib>
#include <string_view>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "src/store/redis/embedded_scripts.h"
#include "src/store/redis/scripting/words.h"

namespace holdfast::redis {
namespace {

absl::string_view View(std::string_view text) { return {text.data(), text.size()}; }

const scripts::File* FindPart(absl::string_view name) {
  for (const scripts::File& file : scripts::kFiles) {
    if (View(file.name) == name) return &file;
  }
  return nullptr;
}

// Some parts have a form of their own for a cluster.
absl::string_view SharedPart(absl::string_view name, bool in_cluster) {
  const scripts::File* part = in_cluster ? FindPart(absl::StrCat(name, "_in_cluster")) : nullptr;
  if (part == nullptr) part = FindPart(name);
  if (part == nullptr) std::abort();  // a script includes what does not exist
  return View(part->text);
}

void AppendWithParts(absl::string_view source, const WordTexts& words, bool in_cluster,
                     std::string* out) {
  for (absl::string_view line : absl::StrSplit(source, '\n')) {
    absl::string_view part = absl::StripAsciiWhitespace(line);
    if (absl::ConsumePrefix(&part, "-- #include ")) {
      AppendWithParts(SharedPart(part, in_cluster), words, in_cluster, out);
    } else {
      AppendFilledIn(line, words, out);
    }
  }
}

}  // namespace

void ScriptSet::Build(const ServerInfo& server, Scope scope) {
  const bool flags = server.major_version >= 7;
  const bool wide = server.word_bits >= 64;
  knows_greater_ = server.major_version >= 7;
  sharded_ = !node_.empty() && server.major_version >= 7;
  const absl::string_view full = flags ? "#!lua flags=allow-oom\n" : "";
  const absl::string_view reading = flags ? "#!lua flags=no-writes\n" : "";
  const WordTexts words = WordsOf(max_lease_, database_, node_, wide, sharded_);
  const auto assemble = [&](std::string_view source, absl::string_view shebang) {
    std::string text(shebang);
    if (unprefixed_) {
      text += "local redis = (function()\n";
      AppendFilledIn(View(scripts::kRedisson), words, &text);
      text += "end)()\n";
    }
    AppendWithParts(View(source), words, !node_.empty(), &text);
    return text;
  };
  const auto set = [&](Script script, std::string_view source, absl::string_view shebang) {
    entries_.at(static_cast<size_t>(script)) = {assemble(source, shebang), ""};
  };
  set(Script::kRegistry, scripts::kRegistry, full);
  open_ = assemble(scripts::kOpen, full);
  end_grace_ = assemble(scripts::kEndGrace, full);
  if (scope == Scope::kRegistry) {
    check_shard_ = assemble(scripts::kCheckShard, full);
    return;
  }
  set(Script::kApply, scripts::kApply, "");
  set(Script::kGive, scripts::kApply, full);
  set(Script::kRenew, scripts::kRenew, full);
  set(Script::kInspect, scripts::kInspect, reading);
  set(Script::kForce, scripts::kForce, full);
  set(Script::kBeat, scripts::kBeat, full);
  set(Script::kWatch, scripts::kWatch, full);
  if (node_.empty()) return;
  open_slot_ = assemble(scripts::kOpenSlot, full);
  meet_ = assemble(scripts::kMeet, full);
  renew_alone_ = assemble(scripts::kRenewAlone, full);
}

void ScriptSet::set_sha(Script script, absl::string_view sha) {
  entries_.at(static_cast<size_t>(script)).sha = std::string(sha);
}

}  // namespace holdfast::redis
