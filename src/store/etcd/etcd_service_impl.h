// SPDX-License-Identifier: Apache-2.0
//
// The service's parts: connections (etcd_service.cc, etcd_opening.cc), records (etcd_records.cc),
// news and signs of life (etcd_news.cc).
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
#include "src/store/etcd/key_names.h"
#include "src/store/etcd/leases.h"
#include "src/store/etcd/record_ages.h"
#include "src/store/etcd/watches.h"
#include "src/store/reconnector.h"
#include "src/store/versioned/audience.h"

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
  // To one member, from the attempt until it breaks.
  struct Connection {
    Connection(std::string to, std::shared_ptr<grpc::Channel> channel, Login login,
               Completions* completions, const Clock* clock, const Calls::OnBroken& on_broken)
        : server(std::move(to)),
          calls(std::move(channel), completions, std::move(login), clock, on_broken),
          leases(&calls, clock),
          ages(&calls, clock) {}
    const std::string server;
    Calls calls;
    Leases leases;
    RecordAges ages;
    // A member that has not noticed yet that its leader is gone loses what it is asked, so the
    // steps until the fence stands are asked again and again. Null: that is over.
    std::function<void()> ask_again;
    BootTime began;
    size_t members = 1;  // that vote
    int64_t lease = 0;   // of the fence, at first
    Fence fence;
    // Once the fence stands.
    std::unique_ptr<Changes> changes;
    std::unique_ptr<Watches> watches;
  };
  struct Watched {
    int64_t number = 0;  // of Watches
    std::shared_ptr<versioned::OnReply> unanswered;
  };
  using OnStatus = std::function<void(const grpc::Status&)>;

  // ---- etcd_opening.cc
  void Connect(size_t turn) override;
  std::optional<BootTime> WaitingSince() override;
  void GiveUp(absl::Duration /*waited*/) override {
    Break({grpc::StatusCode::DEADLINE_EXCEEDED, ""});
  }
  std::shared_ptr<void> Probe(size_t turn, std::function<void()> answered) override;
  void AskForMembers();
  void AskForLease();
  void WriteFence();
  void OnFence(const rpc::TxnResponse& response);
  void RenewFence();

  // ---- etcd_service.cc
  void ReadRevision();
  void Up();
  void Break(const grpc::Status& why);
  void Down(const std::string& why, bool was_up);
  void SetTimer(absl::Duration after);
  void OnTimer();
  // Calls it later: what is asked for while there is no connection is answered so.
  void Later(std::function<void()> fn) { completions_->Post(std::move(fn)); }
  void AnswerUnreachable(versioned::OnReply on_reply);
  // Writes a key that vanishes by itself, whatever was there; `fn` may be null.
  void Put(const std::string& key, const std::string& value, absl::Duration keep,
           const OnStatus& fn, int lost_leases = 0);

  // ---- etcd_records.cc
  // Adds the age of the record to a reply before it passes that on.
  versioned::OnReply WithAge(versioned::OnReply on_reply);
  void List(const std::string& ns, const std::string& prefix, const std::string& cursor,
            size_t most, const std::function<void(versioned::Page)>& on_page);

  // ---- etcd_news.cc
  void WatchAudience();
  void SayThatItListens(versioned::OnReply on_reply);
  void StopSayingSo();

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
  ClusterPin pin_;
  uint64_t cluster_id_ = 0;  // the last one that the pin accepted
  std::string token_;        // of the last login
  BootTime renew_fence_at_;
  int64_t fence_revision_ = 0;  // etcd's, of what is known to stand there
  bool up_ = false;
  Reconnector reconnector_;
  std::string why_down_ = "not connected yet";

  absl::flat_hash_map<KeyName, Watched> watched_;
  int64_t news_watch_ = 0;                       // 0: does not listen
  std::vector<versioned::OnReply> will_listen_;  // until that watch has begun
  versioned::Audience listening_;                // by their keys
  std::string own_watches_;
};

inline constexpr absl::Duration kAskAgain = absl::Milliseconds(200);

// An answer that says why not.
versioned::Reply Failed(const grpc::Status& status);

}  // namespace holdfast::etcd
