// SPDX-License-Identifier: Apache-2.0
//
// Unary gRPC calls to one etcd member, many at a time over one connection. It logs in by itself,
// and again if the token is refused. Calls that are made meanwhile wait for the login.
//
// Threading: the loop's thread. No callback comes from within Invoke().
#pragma once

#include <grpcpp/channel.h>
#include <grpcpp/client_context.h>
#include <grpcpp/generic/generic_stub.h>
#include <grpcpp/impl/codegen/proto_utils.h>

#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "absl/time/time.h"
#include "src/base/clock.h"
#include "src/store/etcd/completions.h"
#include "src/store/etcd/rpc.pb.h"

namespace holdfast::etcd {

// Further calls wait in the daemon, so that none times out merely because the server has a long
// queue.
inline constexpr size_t kMaxInFlight = 512;

template <class Request, class Response>
struct Method {
  const char* path;
  // The member passes the call on to the leader, which can stall while the cluster serves, as in a
  // defragmentation. Such a call has a deadline, and its failure says nothing about the connection.
  bool forwarded = false;
};
inline constexpr Method<rpc::RangeRequest, rpc::RangeResponse> kRange{"/etcdserverpb.KV/Range"};
inline constexpr Method<rpc::PutRequest, rpc::PutResponse> kPut{"/etcdserverpb.KV/Put"};
inline constexpr Method<rpc::DeleteRangeRequest, rpc::DeleteRangeResponse> kDelete{
    "/etcdserverpb.KV/DeleteRange"};
inline constexpr Method<rpc::TxnRequest, rpc::TxnResponse> kTxn{"/etcdserverpb.KV/Txn"};
inline constexpr Method<rpc::LeaseGrantRequest, rpc::LeaseGrantResponse> kLeaseGrant{
    "/etcdserverpb.Lease/LeaseGrant"};
inline constexpr Method<rpc::LeaseTimeToLiveRequest, rpc::LeaseTimeToLiveResponse> kLeaseTimeToLive{
    "/etcdserverpb.Lease/LeaseTimeToLive", /*forwarded=*/true};
inline constexpr Method<rpc::AuthenticateRequest, rpc::AuthenticateResponse> kAuthenticate{
    "/etcdserverpb.Auth/Authenticate"};
inline constexpr Method<rpc::MemberListRequest, rpc::MemberListResponse> kMemberList{
    "/etcdserverpb.Cluster/MemberList"};

struct Login {
  std::string user;  // empty if etcd needs no login, or the certificate identifies the user
  std::string password;
};

class Calls {
 public:
  template <class Response>
  using OnResponse = std::function<void(const grpc::Status&, Response&)>;
  // The connection is unusable: a call has an unknown outcome (Verdict::kUnknown), or the login was
  // refused. The callee must call Fail().
  using OnBroken = std::function<void(const grpc::Status&)>;

  Calls(std::shared_ptr<grpc::Channel> channel, Completions* completions, Login login,
        const Clock* clock, OnBroken on_broken);
  ~Calls() { Abandon(); }

  template <class Request, class Response>
  void Invoke(const Method<Request, Response>& method, Request request,
              std::type_identity_t<OnResponse<Response>> on_response);

  // Fails all pending calls with `why`. No call may be made afterwards.
  void Fail(const grpc::Status& why);
  // The same, without running their callbacks.
  void Abandon();

  // From now on, a response from another cluster breaks the connection.
  void ExpectCluster(uint64_t id) { cluster_id_ = id; }

  // When the oldest call in flight was sent, apart from forwarded ones.
  std::optional<BootTime> WaitingSince() const;
  BootTime last_response_at() const { return last_response_at_; }
  // Whether a call has lately taken long.
  bool slow() const { return last_response_at_ < slow_until_; }
  absl::Duration last_round_trip() const { return last_round_trip_; }

  bool has_login() const { return !login_.user.empty(); }
  const std::string& token() const { return token_; }
  // Logs in again, and then calls `fn`.
  void RenewToken(std::function<void()> fn);
  // For streams, which this class does not manage.
  void AddTokenTo(grpc::ClientContext* context) const;
  const std::shared_ptr<grpc::ChannelInterface>& channel() const { return channel_; }

 private:
  class Call : public Completions::Task, public Completions::Operation {
   public:
    void Cancel() override;
    void OnDone(bool ok) override;
    virtual void Begin() = 0;
    virtual void Deliver(const grpc::Status& status) = 0;
    // Of the response; 0 if it has none.
    virtual uint64_t cluster_id() const = 0;

    Completions* completions = nullptr;
    Calls* calls = nullptr;  // null: the response is no longer wanted
    std::optional<grpc::ClientContext> context;
    bool forwarded = false;
    bool in_flight = false;
    grpc::Status status;
    BootTime sent;
    int refused_tokens = 0;
  };
  template <class Request, class Response>
  class CallOf;

  void Prepare(Call* call) const;
  Call* Take(std::unique_ptr<Call> call);
  void Send(Call* call);
  void SendWaiting();
  void OnComplete(Call* call);
  void LogIn();
  std::vector<Call*> TakeAll();

  const std::shared_ptr<grpc::ChannelInterface> channel_;
  Completions* const completions_;  // owns the calls
  const Login login_;
  const Clock* const clock_;
  const OnBroken on_broken_;
  BootTime last_response_at_;
  absl::Duration last_round_trip_;
  BootTime slow_until_;
  std::string token_;
  uint64_t cluster_id_ = 0;  // 0: any
  bool logging_in_ = false;
  std::vector<std::function<void()>> on_token_;
  std::deque<Call*> waiting_;
  absl::flat_hash_set<Call*> in_flight_;
};

template <class Request, class Response>
class Calls::CallOf final : public Call {
 public:
  CallOf(const char* path, Request request, OnResponse<Response> on_response)
      : path_(path), request_(std::move(request)), on_response_(std::move(on_response)) {}

  void Begin() override {
    reader_.reset();  // it lives in the previous attempt's arena
    calls->Prepare(this);
    reader_ = grpc::TemplatedGenericStub<Request, Response>(calls->channel())
                  .PrepareUnaryCall(&*context, path_, request_, completions->queue());
    reader_->StartCall();
    reader_->Finish(&response_, &status, completions->Begin(this));
  }
  void Deliver(const grpc::Status& why) override {
    std::exchange(on_response_, nullptr)(why, response_);
  }
  uint64_t cluster_id() const override {
    if constexpr (requires { response_.header(); }) {
      return response_.header().cluster_id();
    } else {
      return 0;
    }
  }

 private:
  const char* const path_;
  const Request request_;
  Response response_;
  OnResponse<Response> on_response_;
  std::unique_ptr<grpc::ClientAsyncResponseReader<Response>> reader_;
};

template <class Request, class Response>
void Calls::Invoke(const Method<Request, Response>& method, Request request,
                   std::type_identity_t<OnResponse<Response>> on_response) {
  waiting_.push_back(Take(std::make_unique<CallOf<Request, Response>>(
      method.path, std::move(request), std::move(on_response))));
  waiting_.back()->forwarded = method.forwarded;
  SendWaiting();
}

}  // namespace holdfast::etcd
