// SPDX-License-Identifier: Apache-2.0
//
// Writes the records of keys to etcd, on one connection. A change is a compare-and-swap of one
// record (src/store/versioned/record_service.h). Changes that arrive together share one etcd
// transaction, because etcd spends far more time on a transaction than on its contents. Each change
// is a nested transaction that succeeds or fails by itself.
//
// A transaction that is in flight when its connection breaks may still be applied later. To prevent
// that, each transaction checks a fence: a key of this daemon that every new connection overwrites
// before it reads or writes any record.
//
// The fence is also the daemon's witness (src/store/witness_term.h): a transaction that
// stores a record rewrites it. Each transaction checks its revision, because behind a proxy a
// connection outlives a restore.
//
// Threading: the loop's thread. No callback comes from within Commit().
#pragma once

#include <string>
#include <vector>

#include "src/store/etcd/calls.h"
#include "src/store/etcd/leases.h"
#include "src/store/etcd/stored.h"
#include "src/store/versioned/record_service.h"

namespace holdfast::etcd {

struct Fence {
  std::string key;
  std::string value;     // the number of the connection; it sorts after those of earlier ones
  int64_t revision = 0;  // etcd's revision of its last acknowledged write
};

// Makes `request` conditional on the fence.
void AddFenceTo(rpc::TxnRequest* request, const Fence& fence);
inline constexpr char kFenceGone[] = "etcd no longer has this daemon's last write";

class Changes {
 public:
  // The pointers outlive it. `event_prefix` begins the keys of this daemon's watch events.
  Changes(Calls* calls, Leases* leases, const KeyNames* names, Fence* fence,
          std::string event_prefix, Calls::OnBroken on_broken);

  void Commit(versioned::Change change, versioned::OnReply on_reply);
  // Writes encoded watch events without changing a record.
  void Publish(std::string news, versioned::OnReply on_reply);

  // Sends the queued changes. Call it at the end of each loop iteration.
  void Flush();
  // Fails the changes that have not been sent.
  void Fail(const grpc::Status& why);

 private:
  struct Write {
    versioned::Change change;
    versioned::OnReply on_reply;
    bool events_only = false;  // it changes no record
    int64_t lease = 0;         // the etcd lease that makes the record expire (leases.h)
    absl::Duration lease_age = {};
    int refusals = 0;
  };
  using Batch = std::vector<Write>;

  void FindLease(Write write);
  Batch NextBatch();
  void Send(Batch batch);
  void AddTo(rpc::TxnRequest* request, const Write& write, size_t number) const;
  void OnResponse(Batch batch, const grpc::Status& status, const rpc::TxnResponse& response);
  void OnRefused(Batch batch, const grpc::Status& status);

  Calls* const calls_;
  Leases* const leases_;
  const KeyNames* const names_;
  Fence& fence_;
  const std::string event_prefix_;
  const Calls::OnBroken on_broken_;
  std::deque<Write> ready_;  // to be sent
  size_t in_flight_ = 0;     // transactions
};

}  // namespace holdfast::etcd
