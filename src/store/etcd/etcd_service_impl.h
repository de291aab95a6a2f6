// SPDX-License-Identifier: Apache-2.0
//
// The class behind etcd_service.h, which keeps the versioned store's records in etcd.
// etcd_connect.cc opens a connection, etcd_service.cc keeps and ends it, and etcd_requests.cc
// serves the store's requests.
//
// Each connection begins by writing its fence, a key that every transaction checks, so that no
// earlier connection can change a record later (changes.h).
#pragma once

#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "src/store/cluster_pin.h"
#include "src/store/etcd/calls.h"
#include "src/store/etcd/changes.h"
#include "src/store/etcd/completions.h"
#include "src/store/etcd/etcd_service.h"
#include "src/store/etcd/etcd_url.h"
#include "src/store/etcd/leases.h"
#include "src/store/etcd/record_ages.h"
#include "src/store/etcd/stored.h"
#include "src/store/etcd/watches.h"
#include "src/store/reconnector.h"
#include "src/store/versioned/audience.h"
#include "src/store/witness_term.h"

namespace holdfast::etcd {

class EtcdService final : public versioned::RecordService, private Reconnector::Link {
 public:
  EtcdService(EtcdUrl url, const EtcdServiceOptions& options, uv_loop_t* loop);
  ~EtcdService() override { Stop(); }

  absl::Status Start(versioned::ServiceListener* listener) override;
  void Commit(versioned::Change change, versioned::OnReply on_reply) override;
  void Read(const KeyName& name, versioned::OnReply on_reply) override;
  void Watch(const KeyName& name, versioned::OnReply on_reply) override;
  void Unwatch(const KeyName& name) override;
  void List(const std::string& ns, const std::string& prefix, const std::string& cursor,
            std::function<void(versioned::Page)> on_page) override;
  void Publish(std::string news, versioned::OnReply on_reply) override;
  void Listen(versioned::OnReply on_reply) override;
  void SetWatches(const std::vector<WatchOp>& watches) override {
    own_watches_ = versioned::EncodeWatches(watches);
  }
  bool MayBeWatched(const KeyName& name) const override { return listening_.Covers(name); }
  void Unlisten() override;
  void Beat(const std::string& daemon) override;
  void ReadBeats(
      std::function<void(std::vector<std::pair<std::string, int64_t>>)> on_beats) override;
  void Flush() override;
  std::string Describe() const override { return url_.Describe(); }
  void Stop() override;

 private:
  // A connection to one member, from the attempt until it breaks.
  struct Connection {
    Connection(std::string to, std::shared_ptr<grpc::Channel> channel, Login login,
               bool has_certificate, Completions* completions, const Clock* clock,
               const Calls::OnBroken& on_broken)
        : server(std::move(to)),
          calls(std::move(channel), completions, std::move(login), clock, on_broken),
          leases(&calls, clock, calls.has_login() || has_certificate),
          ages(&calls, clock) {}
    const std::string server;
    Calls calls;
    Leases leases;
    RecordAges ages;
    // Repeats the current step until the fence is written, because a member that has not yet
    // noticed the loss of its leader drops requests. Null afterwards.
    std::function<void()> retry;
    BootTime began;
    size_t members = 1;  // voting members
    int64_t lease = 0;   // the fence's first lease
    std::string fence_value;
    Fence replaced;  // what it expects to overwrite
    // Null until the fence is written.
    std::unique_ptr<Changes> changes;
    std::unique_ptr<Watches> watches;
  };
  struct Watched {
    int64_t number = 0;  // its id in `Watches`
    std::shared_ptr<versioned::OnReply> pending;
  };
  using OnStatus = std::function<void(const grpc::Status&)>;

  // ---- etcd_connect.cc
  void Connect(size_t turn) override;
  std::optional<BootTime> WaitingSince() override;
  void GiveUp(absl::Duration /*waited*/) override {
    Break({grpc::StatusCode::DEADLINE_EXCEEDED, ""});
  }
  std::shared_ptr<void> Probe(size_t turn, std::function<void()> answered) override;
  std::unique_ptr<Calls> ProbeAddress(size_t turn, const std::string& address,
                                      std::function<void()> answered);
  void ListMembers();
  void GrantFenceLease();
  void WriteFence();
  void OnFence(const rpc::TxnResponse& response);
  // Whether the stored fence shows that an acknowledged write is gone. Revision 0: there is none.
  bool ShowsLoss(const Fence& stored) const;
  void RenewFence();

  // ---- etcd_service.cc
  void ReadRevision();
  void Up();
  void Break(const grpc::Status& why);
  void Down(const std::string& why, bool was_up);
  void SetTimer(absl::Duration after);
  void OnTimer();
  // Defers a callback, so that it does not come from within the request.
  void Later(std::function<void()> fn) { completions_->Post(std::move(fn)); }
  void FailUnreachable(versioned::OnReply on_reply);
  // Writes an expiring key unconditionally. `fn` may be null.
  void Put(const std::string& key, const std::string& value, absl::Duration keep,
           const OnStatus& fn, int lost_leases = 0);

  // ---- etcd_requests.cc
  // Adds the age of the record to a reply before it passes that on.
  versioned::OnReply WithAge(versioned::OnReply on_reply);
  void List(const std::string& ns, const std::string& prefix, const std::string& cursor,
            size_t limit, const std::function<void(versioned::Page)>& on_page);
  // Keeps `listening_` up to date with the watches that the daemons have registered.
  void WatchAudience();
  // Stores this daemon's watches, so that other daemons publish the events for them.
  void RegisterListener(versioned::OnReply on_reply);
  void UnregisterListener();

  const EtcdUrl url_;
  const KeyNames names_;
  const Clock* const clock_;
  const std::function<uint64_t()> random_;
  uv_loop_t* const loop_;
  const std::string id_;  // of this service
  versioned::ServiceListener* listener_ = nullptr;
  GrpcQueue* const queue_;
  std::shared_ptr<Completions> completions_;
  uv_timer_t* timer_ = nullptr;  // freed by the loop after it was closed

  std::unique_ptr<Connection> connection_;  // null between two attempts
  ClusterPin pin_;                          // keeps this daemon on one etcd cluster
  uint64_t cluster_id_ = 0;                 // the last one that the pin accepted
  BootTime renew_fence_at_;
  uint64_t attempts_ = 0;
  Fence fence_;  // as last acknowledged
  WitnessTerm fence_term_;
  int64_t newest_read_ =
      0;  // etcd's revision of the newest record that was read since the last poll
  bool has_lost_data_ = false;  // and the listener has not been notified yet
  bool up_ = false;
  std::pair<size_t, std::string> probed_;  // the turn and the IP address of the last answered probe
  Reconnector reconnector_;
  std::string why_down_ = "not connected yet";

  absl::flat_hash_map<KeyName, Watched> watched_;
  int64_t event_watch_ = 0;                          // 0: not listening for watch events
  std::vector<versioned::OnReply> pending_listens_;  // until that watch has begun
  versioned::Audience listening_;                    // each daemon's watches, by its key
  std::string own_watches_;
};

inline constexpr absl::Duration kRetryInterval = absl::Milliseconds(200);

// The kFailed reply for an error of etcd.
versioned::Reply Failed(const grpc::Status& status);

}  // namespace holdfast::etcd
