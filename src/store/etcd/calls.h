// SPDX-License-Identifier: Apache-2.0
//
// Calls to one etcd server, many at once over one connection. It logs in by itself, and again where
// the token is refused; what was asked meanwhile follows then.
//
// Threading: the thread of the loop. Nothing is answered from within Ask().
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

// More wait here, so that none times out for the mere length of the server's queue.
inline constexpr size_t kMostInFlight = 512;

template <class Request, class Response>
struct Method {
  const char* path;
};
inline constexpr Method<rpc::RangeRequest, rpc::RangeResponse> kRange{"/etcdserverpb.KV/Range"};
inline constexpr Method<rpc::PutRequest, rpc::PutResponse> kPut{"/etcdserverpb.KV/Put"};
inline constexpr Method<rpc::DeleteRangeRequest, rpc::DeleteRangeResponse> kDelete{
    "/etcdserverpb.KV/DeleteRange"};
inline constexpr Method<rpc::TxnRequest, rpc::TxnResponse> kTxn{"/etcdserverpb.KV/Txn"};
inline constexpr Method<rpc::LeaseGrantRequest, rpc::LeaseGrantResponse> kLeaseGrant{
    "/etcdserverpb.Lease/LeaseGrant"};
inline constexpr Method<rpc::LeaseTimeToLiveRequest, rpc::LeaseTimeToLiveResponse> kLeaseTimeToLive{
    "/etcdserverpb.Lease/LeaseTimeToLive"};
inline constexpr Method<rpc::AuthenticateRequest, rpc::AuthenticateResponse> kAuthenticate{
    "/etcdserverpb.Auth/Authenticate"};
inline constexpr Method<rpc::MemberListRequest, rpc::MemberListResponse> kMemberList{
    "/etcdserverpb.Cluster/MemberList"};

struct Login {
  std::string user;  // empty: etcd asks for none, or the certificate says who it is
  std::string password;
  std::string token = {};  // of an earlier login, for as long as etcd takes it
};

class Calls {
 public:
  template <class Response>
  using OnAnswer = std::function<void(const grpc::Status&, Response&)>;
  // The server cannot be relied on: an answer leaves open whether its call was carried out
  // (Verdict::kUnknown), or it refuses the login. Whoever hears it calls Fail().
  using OnBroken = std::function<void(const grpc::Status&)>;

  Calls(std::shared_ptr<grpc::Channel> channel, Completions* completions, Login login,
        const Clock* clock, OnBroken on_broken);
  ~Calls() { Abandon(); }

  template <class Request, class Response>
  void Ask(const Method<Request, Response>& method, Request request,
           std::type_identity_t<OnAnswer<Response>> on_answer);

  // Answers all that was asked with `why`, which is for good: nothing may be asked any more.
  void Fail(const grpc::Status& why);
  // The same, and answers nothing.
  void Abandon();

  // From now on, a response from another cluster breaks the connection.
  void ExpectCluster(uint64_t id) { cluster_id_ = id; }

  // When the oldest call in flight was sent. Calls have no deadline of their own.
  std::optional<BootTime> WaitingSince() const;
  BootTime answered_at() const { return answered_at_; }
  // Whether a call has lately taken long.
  bool slow() const { return answered_at_ < slow_until_; }

  bool has_login() const { return !login_.user.empty(); }
  const std::string& token() const { return token_; }
  // Logs in anew, and calls `fn` then.
  void RenewToken(std::function<void()> fn);
  // For calls that are not made here.
  void AddTokenTo(grpc::ClientContext* context) const;
  const std::shared_ptr<grpc::ChannelInterface>& channel() const { return channel_; }

 private:
  class Call : public Completions::Task, public Completions::Operation {
   public:
    void Cancel() override;
    void OnOver(bool ok) override;
    virtual void Begin() = 0;
    virtual void Tell(const grpc::Status& status) = 0;
    // Of the response; 0 if it has none.
    virtual uint64_t cluster_id() const = 0;

    Completions* completions = nullptr;
    Calls* calls = nullptr;  // null: nobody waits for its answer
    std::optional<grpc::ClientContext> context;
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
  Completions* const completions_;  // keeps the calls
  const Login login_;
  const Clock* const clock_;
  const OnBroken on_broken_;
  BootTime answered_at_;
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
  CallOf(const char* path, Request request, OnAnswer<Response> on_answer)
      : path_(path), request_(std::move(request)), on_answer_(std::move(on_answer)) {}

  void Begin() override {
    reader_.reset();  // it lies in the memory of the call before
    calls->Prepare(this);
    reader_ = grpc::TemplatedGenericStub<Request, Response>(calls->channel())
                  .PrepareUnaryCall(&*context, path_, request_, completions->queue());
    reader_->StartCall();
    reader_->Finish(&response_, &status, completions->Begin(this));
  }
  void Tell(const grpc::Status& why) override {
    std::exchange(on_answer_, nullptr)(why, response_);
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
  OnAnswer<Response> on_answer_;
  std::unique_ptr<grpc::ClientAsyncResponseReader<Response>> reader_;
};

template <class Request, class Response>
void Calls::Ask(const Method<Request, Response>& method, Request request,
                std::type_identity_t<OnAnswer<Response>> on_answer) {
  waiting_.push_back(Take(std::make_unique<CallOf<Request, Response>>(
      method.path, std::move(request), std::move(on_answer))));
  SendWaiting();
}

}  // namespace holdfast::etcd
