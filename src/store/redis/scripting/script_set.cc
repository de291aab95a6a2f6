// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/scripting/script_set.h"

#include <openssl/sha.h>

#include <algorithm>
#include <string_view>

#include "absl/strings/escaping.h"
#include "src/store/redis/embedded_scripts.h"
#include "src/store/redis/protocol/codec.h"

namespace holdfast::redis {
namespace {

absl::string_view View(std::string_view text) { return {text.data(), text.size()}; }

std::string Sha1Hex(absl::string_view text) {
  std::string digest(SHA_DIGEST_LENGTH, '\0');
  SHA1(reinterpret_cast<const unsigned char*>(text.data()), text.size(),
       reinterpret_cast<unsigned char*>(digest.data()));
  return absl::BytesToHexString(digest);
}

}  // namespace

Script ScriptFor(absl::Span<const StoreRequest> requests) {
  if (std::ranges::none_of(requests, FitsFastPath)) return Script::kGeneral;
  if (requests.size() > 2 || !std::ranges::all_of(requests, FitsFastPath)) return Script::kApply;
  if (requests.size() == 2) {
    return FollowsRelease(requests[0], requests[1]) ? Script::kHandoff : Script::kApply;
  }
  const auto* const acquire = std::get_if<AcquireOp>(&requests[0].op);
  if (acquire == nullptr) return Script::kReleaseOne;
  return acquire->attempt()->others_wait ? Script::kApply : Script::kAcquireOne;
}

void ScriptSet::Build(const ServerInfo& server, Scope scope, const ScriptSizes& sizes) {
  const bool flags = server.major_version >= 7;
  const bool wide = server.word_bits >= 64;
  knows_greater_ = server.major_version >= 7;
  sharded_ = !node_.empty() && server.major_version >= 7;
  const absl::string_view full = flags ? "#!lua flags=allow-oom\n" : "";
  const absl::string_view reading = flags ? "#!lua flags=no-writes\n" : "";
  const WordTexts words =
      WordsOf(max_lease_, database_, node_, server.major_version, wide, sharded_, sizes);
  const auto assemble = [&](std::string_view source, absl::string_view shebang) {
    std::string text(shebang);
    if (unprefixed_) {
      text += "local redis = (function()\n";
      AppendFilledIn(View(scripts::kRedisson), words, &text);
      text += "end)()\n";
    }
    AppendFilledIn(View(source), words, &text);
    return text;
  };
  const auto set = [&](Script script, std::string_view source, absl::string_view shebang) {
    Entry& entry = entries_.at(static_cast<size_t>(script));
    entry.text = assemble(source, shebang);
    entry.sha = Sha1Hex(entry.text);
  };
  set(Script::kRegistry, scripts::kRegistry, full);
  open_ = assemble(scripts::kOpen, full);
  await_roster_ = assemble(scripts::kAwaitRoster, full);
  end_grace_ = assemble(scripts::kEndGrace, full);
  if (scope == Scope::kRegistry) {
    check_shard_ = assemble(scripts::kCheckShard, full);
    return;
  }
  set(Script::kApply, scripts::kApply, "");
  set(Script::kGeneral, scripts::kApplyGeneral, "");
  set(Script::kAcquireOne, scripts::kAcquireOne, "");
  set(Script::kReleaseOne, scripts::kReleaseOne, "");
  set(Script::kHandoff, scripts::kHandoff, "");
  set(Script::kReleaseWhenFull, scripts::kApply, full);
  set(Script::kRenew, scripts::kRenewBatch, full);
  set(Script::kInspect, scripts::kInspect, reading);
  set(Script::kForce, scripts::kForce, full);
  set(Script::kBeat, scripts::kBeat, full);
  set(Script::kWatch, scripts::kWatch, full);
  set(Script::kPublish, scripts::kPublish, full);
  if (node_.empty()) return;
  open_slot_ = assemble(scripts::kOpenSlot, full);
  meet_ = assemble(scripts::kMeet, full);
  renew_migrating_ = assemble(scripts::kRenewMigrating, full);
}

}  // namespace holdfast::redis
