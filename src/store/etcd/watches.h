// SPDX-License-Identifier: Apache-2.0
//
// Watches etcd keys. Each watch first delivers the current contents and then every later change, in
// order and without a gap. If etcd has compacted changes that a watch has not seen, the watch
// starts again with a new read.
//
// Threading: the loop's thread. No callback comes from within Add().
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "src/store/etcd/calls.h"

namespace holdfast::etcd {

class Watches {
 public:
  struct Target {
    std::string key;
    std::string end = {};  // empty: only `key`; otherwise the exclusive end of a range
    bool keys_only = false;
    int64_t limit = 0;  // of the keys that are read; 0: all
  };
  struct Listener {
    // The current contents. It is called again if changes may have been missed.
    std::function<void(const rpc::RangeResponse&)> on_read;
    // Each later change, in order.
    std::function<void(const rpc::Event&)> on_event;
    // The watch was refused or has ended. No callback follows.
    std::function<void(const grpc::Status&)> on_end;
  };

  // `on_broken` is as in Calls. The pointers outlive it.
  Watches(Calls* calls, Completions* completions, Calls::OnBroken on_broken);

  // Returns a number for Remove().
  int64_t Add(Target target, Listener listener);
  void Remove(int64_t number);

  // Ends all watches with `why`. None may be added afterwards.
  void Fail(const grpc::Status& why);

 private:
  // One gRPC watch stream. A stream keeps its first login token, so each new token needs a new one.
  struct Lane;
  struct Watch {
    int64_t number = 0;
    int64_t id = 0;                    // changes when the watch starts again
    std::optional<int64_t> server_id;  // on its lane, once the server has confirmed it
    Target target;
    Listener listener;
    std::shared_ptr<Lane> lane;
    int refused_tokens = 0;
    // The keys are read while the watch is being created. A read counts only if it is not older
    // than `begun`, the revision of that creation. Earlier events wait in `early`.
    int64_t begun = 0;
    std::optional<rpc::RangeResponse> read;
    bool delivered = false;
    std::vector<rpc::Event> early;
  };
  using WatchPtr = std::shared_ptr<Watch>;

  void OpenLane();
  void Begin(const WatchPtr& watch);
  void SendCreations(Lane& lane);
  void Leave(const WatchPtr& watch);
  void OnResponse(Lane& lane, const rpc::WatchResponse& response);
  void OnBegun(Lane& lane, const rpc::WatchResponse& response);
  void OnEvent(Watch& watch, const rpc::Event& event);
  void OnRefused(const WatchPtr& watch, const grpc::Status& why);
  void Read(const WatchPtr& watch);
  void DeliverRead(const WatchPtr& watch);
  WatchPtr Find(int64_t id) const;

  Calls* const calls_;
  Completions* const completions_;
  const Calls::OnBroken on_broken_;
  std::shared_ptr<Lane> lane_;  // for new watches
  int64_t last_id_ = 0;
  int64_t last_number_ = 0;
  absl::flat_hash_map<int64_t, WatchPtr> by_number_;
  absl::flat_hash_map<int64_t, WatchPtr> by_id_;
};

}  // namespace holdfast::etcd
