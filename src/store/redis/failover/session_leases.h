// SPDX-License-Identifier: Apache-2.0
//
// Remembers the holds of sessions that this daemon has granted or renewed, until they are released.
//
// A session may resume at a daemon that no roster has yet (src/store/roster.h), and its previous
// daemon need not notice. If the data is then lost, only the previous daemon can keep the key
// taken. So before it reports, it extends each unreleased hold to the end of the full grace period.
// Until then such a hold ends only on its client's word.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "src/base/clock.h"
#include "src/base/store_types.h"

namespace holdfast::redis {

class SessionLeases {
 public:
  // The server has responded to a request that was sent at `sent`.
  void Note(const StoreRequest& request, const decltype(StoreReply::result)& result, BootTime sent);
  // Every daemon was a member at that time, so holds that had expired by then may be forgotten.
  void set_all_members_at(BootTime at) { all_members_at_ = at; }

  // Data was lost, and a full grace period would end at `until`.
  void BeginExtending(BootTime now, BootTime until);
  // The renewals of the holds that the engine has restored since the last call.
  std::vector<RenewOp> TakeExtensions() { return std::exchange(extensions_, {}); }
  bool all_extended() const { return unextended_ == 0; }
  // The key of a hold that has not been extended.
  std::optional<KeyName> AnyUnextended() const;

  // A roster has ended a grace period that would have lasted until then.
  void ProtectUntil(BootTime until) { protected_until_ = std::max(protected_until_, until); }
  BootTime protected_until() const { return protected_until_; }
  // For how long this release must not be carried out; zero if it may.
  absl::Duration ProtectedFor(const ReleaseOp& release, BootTime now) const;

  // When the last of them has expired in the store, if no other daemon renews it.
  BootTime LastEnd() const;

 private:
  struct Lease {
    KeyName name;
    BootTime expired_by;
    uint32_t count = 1;
    bool is_recent = false;  // this daemon has granted it since the last loss
    bool needs_extension = false;
  };

  void NoteRenewed(std::pair<const SharedText, Lease>& entry, const HoldRef& hold,
                   absl::Duration asked, const Renewed& renewed, BootTime sent);
  void Prune();

  absl::flat_hash_map<SharedText, Lease> leases_;  // by hold id
  size_t prune_at_ = 0;
  BootTime all_members_at_;
  BootTime lost_at_;
  BootTime extend_until_;
  BootTime protected_until_;
  size_t unextended_ = 0;
  std::vector<RenewOp> extensions_;
};

}  // namespace holdfast::redis
