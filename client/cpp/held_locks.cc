// SPDX-License-Identifier: Apache-2.0
#include "client/cpp/held_locks.h"

#include <algorithm>
#include <atomic>
#include <optional>

#include "client/cpp/failures.h"
#include "client/lib/convert.h"

namespace holdfast::client {
namespace {

// A std::thread::id can be reused while a lock of the finished thread lives on.
uint64_t ThreadSerial() {
  static std::atomic<uint64_t> last = 0;
  thread_local const uint64_t serial = ++last;
  return serial;
}

bool Covers(const Share& share, const v1::KeyAndMode& key, const v1::AcquireAllRequest& request) {
  if (share.grant.key() != key.key() || share.limit != key.limit()) return false;
  const bool is_reader = share.grant.mode() == v1::MODE_SHARED;
  if (is_reader && key.mode() != v1::MODE_SHARED) return false;
  const bool wants_heartbeat = FromMessage(request.feed()) > absl::ZeroDuration();
  return FromMessage(request.lease()) <= share.lease && (share.has_heartbeat || !wants_heartbeat);
}

bool WasLeftToExpire(LockState& state) {
  const std::shared_ptr<SharedSession> session = state.session();
  return session == nullptr || (!state.claim().scoped && session->IsExpired(state.claim()));
}

}  // namespace

template <typename Key>
HeldLocks::Entry HeldLocks::Latest(const Index<Key>& index, const Key& key) {
  const std::lock_guard lock(mutex_);
  const auto [begin, end] = index.equal_range(key);
  return begin == end ? Entry() : std::prev(end)->second;
}

absl::StatusOr<HeldLocks::Owner> HeldLocks::OwnerOfThread(const std::vector<std::string>& keys) {
  Owner owner;
  for (const std::string& key : keys) {
    const Entry outer = Latest(by_thread_and_key_, {ThreadSerial(), key});
    absl::Status status = outer.state == nullptr ? absl::OkStatus() : outer.state->Check();
    if (outer.state == nullptr || (!status.ok() && WasLeftToExpire(*outer.state))) {
      owner.borrowed.push_back(key);
      continue;
    }
    if (!status.ok()) return status;
    const std::string& holder = outer.state->claim().first_grant().owner();
    if (!owner.id.empty() && owner.id != holder) {
      return SelfWaitError(
          "this thread holds several of the keys as different owners; take them together, or "
          "release them first");
    }
    owner.id = holder;
    owner.lends = outer.lends;
  }
  return owner.id.empty() ? Borrow(keys) : owner;
}

HeldLocks::Owner HeldLocks::Borrow(const std::vector<std::string>& keys) {
  const Entry lender = Latest(lenders_by_thread_, ThreadSerial());
  if (lender.state == nullptr || !lender.state->Check().ok()) return {};
  const std::string& id = lender.state->claim().first_grant().owner();
  // The daemon would take it for a re-entry of a lock that has expired, or is another thread's.
  const bool has_key = std::ranges::any_of(keys, [&](const std::string& key) {
    return Latest(by_owner_and_key_, {id, key}).state != nullptr;
  });
  return has_key ? Owner() : Owner{.id = id, .borrowed = keys};
}

std::shared_ptr<LockState> HeldLocks::Reenter(const v1::AcquireAllRequest& request, bool scoped) {
  std::shared_ptr<SharedSession> session;
  std::vector<std::shared_ptr<Share>> shares;
  for (const v1::KeyAndMode& key : request.keys()) {
    const Entry outer = Latest(by_owner_and_key_, {request.owner(), key.key()});
    if (outer.state == nullptr) return nullptr;
    if (session == nullptr) session = outer.state->session();
    if (session == nullptr || session != outer.state->session()) return nullptr;
    const auto& held = outer.state->claim().shares;
    const auto share = std::ranges::find_if(
        held, [&](const auto& candidate) { return Covers(*candidate, key, request); });
    if (share == held.end()) return nullptr;
    shares.push_back(*share);
  }
  std::shared_ptr<Claim> claim = session->Reenter(std::move(shares), scoped);
  if (claim == nullptr) return nullptr;
  auto state = std::make_shared<LockState>(std::move(session), std::move(claim));
  if (state->Check().ok()) return state;
  state->Release().IgnoreError();
  return nullptr;
}

void HeldLocks::Add(const std::shared_ptr<LockState>& state, bool reentrant, bool lends) {
  std::vector<decltype(by_owner_and_key_)::iterator> of_owner;
  std::vector<decltype(by_thread_and_key_)::iterator> of_thread;
  std::optional<decltype(lenders_by_thread_)::iterator> lender;
  const Entry entry{state, lends};
  const std::lock_guard lock(mutex_);
  for (const auto& share : state->claim().shares) {
    const v1::Grant& grant = share->grant;
    of_owner.push_back(by_owner_and_key_.emplace(std::pair(grant.owner(), grant.key()), entry));
    if (!reentrant) continue;
    of_thread.push_back(by_thread_and_key_.emplace(std::pair(ThreadSerial(), grant.key()), entry));
  }
  if (reentrant && lends) lender = lenders_by_thread_.emplace(ThreadSerial(), entry);
  state->set_on_release([self = shared_from_this(), of_owner = std::move(of_owner),
                         of_thread = std::move(of_thread), lender] {
    const std::lock_guard erasing(self->mutex_);
    for (const auto it : of_owner) self->by_owner_and_key_.erase(it);
    for (const auto it : of_thread) self->by_thread_and_key_.erase(it);
    if (lender.has_value()) self->lenders_by_thread_.erase(*lender);
  });
}

std::vector<std::shared_ptr<LockState>> HeldLocks::On(const std::string& key) {
  std::vector<std::shared_ptr<LockState>> locks;
  const std::lock_guard lock(mutex_);
  for (const auto& [name, entry] : by_owner_and_key_) {
    if (name.second == key) locks.push_back(entry.state);
  }
  return locks;
}

}  // namespace holdfast::client
