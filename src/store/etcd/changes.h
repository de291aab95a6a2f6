// SPDX-License-Identifier: Apache-2.0
//
// Changes of records, on one connection. What comes together is carried out in one transaction of
// etcd, where each change stands or falls for itself: etcd spends far more time on a transaction
// than on what is in it.
//
// The fence: a transaction that is in flight when its connection breaks may be carried out later.
// So each compares a key of this service with a value that is new with each connection, and is
// written before anything else is asked.
//
// Threading: the thread of the loop. Nothing is answered from within Commit().
#pragma once

#include <string>
#include <vector>

#include "src/store/etcd/calls.h"
#include "src/store/etcd/key_names.h"
#include "src/store/etcd/leases.h"
#include "src/store/versioned/record_service.h"

namespace holdfast::etcd {

struct Fence {
  std::string key;
  std::string value;
};

// Nothing in `request` is carried out but where the fence stands.
void AddFenceTo(rpc::TxnRequest* request, const Fence& fence);
inline constexpr char kFenceGone[] = "etcd has lost what this daemon wrote when it connected";

class Changes {
 public:
  // All that is given by pointer outlives it. `news_key`: what the keys of this service's news
  // begin with.
  Changes(Calls* calls, Leases* leases, const KeyNames* names, Fence fence, std::string news_key,
          Calls::OnBroken on_broken);

  void Commit(versioned::Change change, versioned::OnReply on_reply);
  void Publish(std::string news, versioned::OnReply on_reply);

  // Sends what has come since, at the end of each turn.
  void Flush();
  // Answers what was not sent.
  void Fail(const grpc::Status& why);

 private:
  struct Work {
    versioned::Change change;
    versioned::OnReply on_reply;
    bool news_only = false;  // it is about no record
    int64_t lease = 0;
    absl::Duration lease_age = {};
    int refusals = 0;
  };
  using Batch = std::vector<Work>;

  void FindLease(Work work);
  Batch NextBatch();
  void Send(Batch batch);
  void AddTo(rpc::TxnRequest* request, const Work& work, size_t number) const;
  void OnAnswer(Batch batch, const grpc::Status& status, const rpc::TxnResponse& response);
  void OnRefused(Batch batch, const grpc::Status& status);

  Calls* const calls_;
  Leases* const leases_;
  const KeyNames* const names_;
  const Fence fence_;
  const std::string news_key_;
  const Calls::OnBroken on_broken_;
  std::deque<Work> ready_;  // to be sent
  size_t in_flight_ = 0;    // transactions
};

}  // namespace holdfast::etcd
