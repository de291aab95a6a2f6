// SPDX-License-Identifier: Apache-2.0
#include "tests/bench/echo/server.h"

#include <grpcpp/grpcpp.h>

#include <cstdio>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "holdfast/v1/lock.grpc.pb.h"
#include "tests/bench/lean_grpc.h"

namespace holdfast::bench {
namespace {

using Service = v1::LockService::WithAsyncMethod_Acquire<v1::LockService::WithAsyncMethod_Release<
    v1::LockService::WithAsyncMethod_Session<v1::LockService::Service>>>;

constexpr int kUnaryCallsAwaited = 128;
constexpr char kId[] = "abcdefghijklmnopqrstuvwxyz";  // as long as a daemon's

v1::AcquireResponse MakeYes() {
  v1::AcquireResponse yes;
  yes.set_outcome(v1::OUTCOME_ACQUIRED);
  v1::Grant& grant = *yes.mutable_grant();
  grant.set_owner(kId);
  grant.set_hold_id("abcdefghijklmno");
  grant.set_mode(v1::MODE_EXCLUSIVE);
  grant.set_fencing_token(int64_t{1} << 50);
  grant.set_hold_count(1);
  grant.mutable_lease()->set_seconds(30);
  grant.mutable_waited()->set_nanos(100'000);
  grant.mutable_max_hold_remaining()->set_seconds(180);
  grant.set_session_id(kId);
  grant.mutable_safety_margin()->set_nanos(500'000'000);
  grant.set_namespace_("default");
  return yes;
}
const v1::AcquireResponse kYes = MakeYes();

void Answer(const v1::AcquireRequest& request, v1::AcquireResponse& answer) {
  answer = kYes;
  answer.mutable_grant()->set_key(request.key());
}
void Answer(const v1::ReleaseRequest&, v1::ReleaseResponse&) {}

// Something under way: told when it is done.
class Step {
 public:
  virtual ~Step() = default;
  virtual void Done(bool ok) = 0;
};

struct Place {
  Service& service;
  grpc::ServerCompletionQueue& queue;
  Behind& behind;
};

void Pass(const v1::AcquireRequest& request, Behind& behind) { behind.Acquire(request.key()); }
void Pass(const v1::ReleaseRequest& request, Behind& behind) { behind.Release(request.key()); }

// Awaits a call, answers it, and is gone; another one takes its place meanwhile.
template <auto kRequestCall, typename Request, typename Response>
class UnaryEcho final : public Step {
 public:
  static void Await(const Place& place) { new UnaryEcho(place); }

  void Done(bool ok) override {
    if (answered_ || !ok) {
      delete this;
      return;
    }
    Await(place_);
    answered_ = true;
    Pass(request_, place_.behind);
    place_.behind.Then([this] {
      Response answer;
      Answer(request_, answer);
      call_.Finish(answer, grpc::Status::OK, this);
    });
  }

 private:
  explicit UnaryEcho(const Place& place) : place_(place), call_(&context_) {
    (place.service.*kRequestCall)(&context_, &request_, &call_, &place.queue, &place.queue, this);
  }

  const Place place_;
  grpc::ServerContext context_;
  Request request_;
  grpc::ServerAsyncResponseWriter<Response> call_;
  bool answered_ = false;
};
using AcquireEcho = UnaryEcho<&Service::RequestAcquire, v1::AcquireRequest, v1::AcquireResponse>;
using ReleaseEcho = UnaryEcho<&Service::RequestRelease, v1::ReleaseRequest, v1::ReleaseResponse>;

class SessionEcho {
 public:
  static void Await(const Place& place) { new SessionEcho(place); }

 private:
  class Part final : public Step {
   public:
    Part(SessionEcho* session, void (SessionEcho::*done)(bool)) : session_(session), done_(done) {}
    void Done(bool ok) override {
      SessionEcho* const session = session_;  // deleting it destroys this part too
      --session->under_way_;
      (session->*done_)(ok);
      if (session->under_way_ == 0) delete session;
    }

   private:
    SessionEcho* const session_;
    void (SessionEcho::*const done_)(bool);
  };

  explicit SessionEcho(const Place& place) : place_(place), call_(&context_) {
    ++under_way_;
    place.service.RequestSession(&context_, &call_, &place.queue, &place.queue, &started_);
  }

  void OnStarted(bool ok) {
    if (!ok) return;
    Await(place_);
    Read();
  }

  void Read() {
    ++under_way_;
    incoming_.Reset();
    call_.Read(&*incoming_, &read_);
  }

  void OnRead(bool ok) {
    if (!ok) {
      ended_ = true;
      return End();
    }
    if (incoming_->has_open()) next_->add_events()->mutable_opened()->set_session_id(kId);
    for (const v1::SessionCommand& command : incoming_->commands()) {
      v1::SessionReply& reply = *next_->add_events()->mutable_reply();
      reply.set_request_id(command.request_id());
      if (command.has_acquire()) {
        Pass(command.acquire(), place_.behind);
        Answer(command.acquire(), *reply.mutable_acquire());
      } else {
        Pass(command.release(), place_.behind);
        reply.mutable_release();
      }
    }
    Read();
    ++under_way_;
    place_.behind.Then([this] { answered_.Done(true); });
  }
  void OnAnswered(bool) { Write(); }

  // What comes in while one message goes out goes into the next.
  void Write() {
    if (writing_ || ended_ || next_->events_size() == 0) return;
    writing_ = true;
    ++under_way_;
    call_.Write(*next_, &written_);  // made into bytes at once
    next_.Reset();
  }

  void OnWritten(bool ok) {
    writing_ = false;
    if (!ended_ && ok) return Write();
    End();
  }

  void End() {
    if (!ended_ || writing_ || finishing_) return;
    finishing_ = true;
    ++under_way_;
    call_.Finish(grpc::Status::OK, &finished_);
  }
  void OnFinished(bool) {}

  const Place place_;
  grpc::ServerContext context_;
  grpc::ServerAsyncReaderWriter<v1::SessionResponse, v1::SessionRequest> call_;
  Part started_{this, &SessionEcho::OnStarted};
  Part read_{this, &SessionEcho::OnRead};
  Part answered_{this, &SessionEcho::OnAnswered};
  Part written_{this, &SessionEcho::OnWritten};
  Part finished_{this, &SessionEcho::OnFinished};
  int under_way_ = 0;
  bool writing_ = false;
  bool ended_ = false;
  bool finishing_ = false;
  InArena<v1::SessionRequest> incoming_;
  InArena<v1::SessionResponse> next_;
};

}  // namespace

int Serve(const std::vector<std::string>& addresses, Behind& behind) {
  StopSearchForDeadlocks();
  Service service;
  grpc::ServerBuilder builder;
  builder.RegisterService(&service);
  const std::unique_ptr<grpc::ServerCompletionQueue> queue = builder.AddCompletionQueue();
  std::vector<int> ports(addresses.size());
  for (size_t i = 0; i < addresses.size(); ++i) {
    builder.AddListeningPort(addresses[i], grpc::InsecureServerCredentials(), &ports[i]);
  }
  const std::unique_ptr<grpc::Server> server = builder.BuildAndStart();
  if (server == nullptr) return 1;

  const Place place{service, *queue, behind};
  for (int i = 0; i < kUnaryCallsAwaited; ++i) {
    AcquireEcho::Await(place);
    ReleaseEcho::Await(place);
  }
  SessionEcho::Await(place);
  for (size_t i = 0; i < addresses.size(); ++i) {
    const std::string& address = addresses[i];
    const bool path = address.rfind("unix:", 0) == 0;
    const std::string host = address.substr(0, address.rfind(':'));
    std::printf("serving: %s\n",
                path ? address.c_str() : (host + ":" + std::to_string(ports[i])).c_str());
  }
  std::fflush(stdout);

  void* tag = nullptr;
  bool ok = false;
  while (queue->Next(&tag, &ok)) {
    do {
      static_cast<Step*>(tag)->Done(ok);
    } while (behind.Gathers() && queue->AsyncNext(&tag, &ok, gpr_time_0(GPR_CLOCK_MONOTONIC)) ==
                                     grpc::CompletionQueue::GOT_EVENT);
    behind.Turn();
  }
  return 0;
}

}  // namespace holdfast::bench
