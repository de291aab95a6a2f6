// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/scripting/crowd_memory.h"

#include "src/store/redis/protocol/codec.h"

namespace holdfast::redis {
namespace {

constexpr size_t kKeys = 4096;
// From this many holders on, the length of a busy response is most of its cost.
constexpr size_t kMany = 4;
constexpr size_t kWorkOfGeneralPath = 4;
constexpr size_t kWorkAmongSome = 10;
constexpr size_t kWorkOfRefusal = 64;

}  // namespace

size_t CrowdMemory::WorkOf(const StoreRequest& request, const KeyName& name, bool watched) const {
  const auto* acquire = std::get_if<AcquireOp>(&request.op);
  const bool is_more =
      acquire != nullptr && (acquire->is<operation::Reclaim>() || !RulesOf(acquire->mode).alone);
  const size_t least = is_more                             ? kWorkAmongSome
                       : !watched && FitsFastPath(request) ? 1
                                                           : kWorkOfGeneralPath;
  if (keys_.empty()) return least;
  const auto it = keys_.find(name);
  if (it == keys_.end()) return least;
  return acquire != nullptr && it->second == Crowd::kMany ? kWorkOfRefusal : kWorkAmongSome;
}

void CrowdMemory::Learn(const KeyName& name, const decltype(StoreReply::result)& answer) {
  if (const auto* busy = std::get_if<Busy>(&answer)) {
    if (busy->holders.size() >= kMany) return Note(name, Crowd::kMany);
  } else if (const auto* granted = std::get_if<Granted>(&answer)) {
    if (!RulesOf(granted->mode).alone) return Note(name, Crowd::kSome);
  } else {
    return;
  }
  if (!keys_.empty()) keys_.erase(name);
}

void CrowdMemory::Note(const KeyName& name, Crowd crowd) {
  if (keys_.size() >= kKeys) keys_.clear();
  keys_[name] = crowd;
}

}  // namespace holdfast::redis
