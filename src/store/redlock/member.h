// SPDX-License-Identifier: Apache-2.0
//
// One server of a Redlock: its health, its requests in flight, and the requests that are retried
// until it has carried them out, such as releases. Retries are bounded in number, and end after the
// longest lease. No callback is made from within Ask() or SendWithRetry().
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "src/base/clock.h"
#include "src/store/store.h"

namespace holdfast::redlock {

using Op = decltype(StoreRequest::op);
using Result = decltype(StoreReply::result);

// An owner and a key. The requests of such a pair must stay in order on a server.
struct OwnerKey {
  KeyName name;
  std::string owner;

  friend bool operator==(const OwnerKey&, const OwnerKey&) = default;
  template <typename H>
  friend H AbslHashValue(H h, const OwnerKey& claim) {
    return H::combine(std::move(h), claim.name, claim.owner);
  }
};

class Member final : private StoreListener {
 public:
  using Done = std::function<void(Result)>;

  // Receives the server's events. up() and grace() already reflect each.
  class Owner {
   public:
    virtual ~Owner() = default;
    virtual void OnMemberEvent(size_t member, StoreEvent event) = 0;
  };

  // `clock` and `owner` outlive it. A hold that is not renewed expires within `longest_lease`.
  Member(size_t index, std::unique_ptr<Store> store, absl::Duration longest_lease,
         const Clock& clock, Owner* owner);

  absl::Status Start() { return store_->Start(this); }
  void Flush();
  void Stop();
  std::string Describe() const { return store_->Describe(); }
  Directory* directory() const { return store_->directory(); }

  // Goes out with the next Flush().
  void Ask(Op op, Done done);
  void Post(Op op);  // for requests without a response
  bool has_unsent() const { return has_unsent_; }
  size_t backlog() const { return in_flight_.size(); }
  // Set for a server that has far more requests in flight than a quorum of the others. Meanwhile
  // requests fail without being sent.
  void set_lagging(bool lagging) { lagging_ = lagging; }

  // Sends the request, and retries it after transient failures, for up to the longest lease.
  void SendWithRetry(Op op);
  // Whether a request for this owner and key awaits its retry. Until then the caller must send no
  // other for them, because a retried release could remove a newer grant.
  bool HasRetryFor(const HoldRef& hold) const;
  // Resends the failed requests. Call it at retry_at(), which is infinite if none is due before the
  // next kUp.
  void ResendFailed();
  BootTime retry_at() const { return retry_at_; }

  bool up() const { return up_; }
  bool is_known_down() const { return down_; }  // false while it first connects
  // The id of the server's process, as of the last connection; empty: unknown.
  const SharedText& server_id() const { return server_id_; }
  // Whether any daemon has a watch, according to this server.
  bool watched() const { return watched_; }
  // What remains of its grace period.
  absl::Duration grace() const;
  void EndGrace() { store_->EndGrace(); }

 private:
  struct Retry {
    Op op;
    BootTime until;
  };

  void OnStoreReply(StoreReply reply) override;
  void OnStoreEvent(StoreEvent event) override;
  void Send(std::shared_ptr<Retry> retry);
  void OnRetryResult(const std::shared_ptr<Retry>& retry, const Result& result);

  const size_t index_;
  const std::unique_ptr<Store> store_;
  const absl::Duration longest_lease_;
  const Clock& clock_;
  Owner* const owner_;
  bool up_ = false;
  bool down_ = false;
  bool watched_ = false;
  bool has_unsent_ = false;
  bool lagging_ = false;
  SharedText server_id_;
  BootTime grace_until_;
  uint64_t next_id_ = 1;
  absl::flat_hash_map<uint64_t, Done> in_flight_;
  std::vector<Done> rejected_;                           // they fail with the next Flush()
  std::vector<std::shared_ptr<Retry>> failed_;           // failed, and not resent yet
  absl::flat_hash_map<OwnerKey, size_t> failed_owners_;  // counts of `failed_`
  size_t retries_ = 0;                                   // failed or in flight
  BootTime retry_at_ = BootTime::Infinite();
  absl::Duration pause_;  // the current backoff
};

}  // namespace holdfast::redlock
