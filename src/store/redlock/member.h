// SPDX-License-Identifier: Apache-2.0
//
// One of the servers: what it is asked, what it is owed, and how it is.
//
// Nothing here calls back from within Ask() or Owe().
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

// All that one owner has of a key.
struct Claim {
  KeyName name;
  std::string owner;

  friend bool operator==(const Claim&, const Claim&) = default;
  template <typename H>
  friend H AbslHashValue(H h, const Claim& claim) {
    return H::combine(std::move(h), claim.name, claim.owner);
  }
};

class Member final : private StoreListener {
 public:
  using Done = std::function<void(Result)>;

  // Of whatever happens at a server. `up` and the grace are known anew by then.
  class Owner {
   public:
    virtual ~Owner() = default;
    virtual void OnMemberEvent(size_t member, StoreEvent event) = 0;
  };

  // `clock` and `owner` outlive it. `longest_lease`: no hold stays there for longer that nobody
  // renews.
  Member(size_t index, std::unique_ptr<Store> store, absl::Duration longest_lease,
         const Clock& clock, Owner* owner);

  absl::Status Start() { return store_->Start(this); }
  void Flush();
  void Stop();
  std::string Describe() const { return store_->Describe(); }
  Directory* directory() const { return store_->directory(); }

  // Goes out with the next Flush().
  void Ask(Op op, Done done);
  void Tell(Op op);  // has no answer
  bool has_unsent() const { return has_unsent_; }
  size_t backlog() const { return asked_.size(); }
  // While it is set, requests fail without being sent.
  void set_lagging(bool lagging) { lagging_ = lagging; }

  // Gives something back there, and repeats that until it is done or over by itself.
  void Owe(Op op);
  // Whether something of that is still to be sent again. Until then the owner cannot be asked for
  // there: what he takes might be given back by it.
  bool Owes(const HoldRef& hold) const;
  // Sends again what is due; infinite: nothing will be before the next kUp.
  void RetryOwed();
  BootTime retry_at() const { return retry_at_; }

  bool up() const { return up_; }
  bool is_known_down() const { return down_; }  // else it may be about to come
  // As of the last connection; empty: unknown.
  const SharedText& server_id() const { return server_id_; }
  bool watched() const { return watched_; }
  // How long it grants nothing new.
  absl::Duration grace() const;
  void EndGrace() { store_->EndGrace(); }

 private:
  struct Debt {
    Op op;
    BootTime until;
  };

  void OnStoreReply(StoreReply reply) override;
  void OnStoreEvent(StoreEvent event) override;
  void Send(std::shared_ptr<Debt> debt);
  void OnPaid(const std::shared_ptr<Debt>& debt, const Result& result);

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
  absl::flat_hash_map<uint64_t, Done> asked_;
  std::vector<Done> rejected_;                 // they fail with the next Flush()
  std::vector<std::shared_ptr<Debt>> unpaid_;  // to be sent again
  absl::flat_hash_map<Claim, size_t> claims_;  // of those, how many
  size_t debts_ = 0;                           // all of them
  BootTime retry_at_ = BootTime::Infinite();
  absl::Duration pause_;  // since it refuses
};

}  // namespace holdfast::redlock
