// SPDX-License-Identifier: Apache-2.0
#include "src/store/etcd/diagnosis/etcd_diagnosis.h"

#include <grpc/support/time.h>
#include <grpcpp/generic/generic_stub.h>
#include <grpcpp/impl/codegen/proto_utils.h>

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/match.h"
#include "src/store/etcd/diagnosis/judge_members.h"
#include "src/store/etcd/etcd_channel.h"
#include "src/store/etcd/stored.h"
#include "src/store/etcd/verdict.h"

namespace holdfast::etcd {
namespace {

constexpr Method<rpc::StatusRequest, rpc::StatusResponse> kStatus{
    "/etcdserverpb.Maintenance/Status"};

// A blocking connection to one member.
class MemberProbe {
 public:
  static absl::StatusOr<MemberProbe> Open(const EtcdUrl& url, const std::string& address,
                                          const ProbeTimer* timer) {
    auto channel = MakeChannel(url, address);
    const absl::StatusOr<Login> login = ReadLogin(url);
    if (!channel.ok() || !login.ok()) return channel.ok() ? login.status() : channel.status();
    MemberProbe probe(*std::move(channel), address, timer);
    if (login->user.empty()) return probe;
    rpc::AuthenticateRequest request;
    request.set_name(login->user);
    request.set_password(login->password);
    const auto response = probe.Call(kAuthenticate, request);
    if (response.ok()) probe.token_ = response->token();
    // FAILED_PRECONDITION: authentication is not enabled.
    if (response.ok() || absl::IsFailedPrecondition(response.status())) return probe;
    return absl::UnavailableError(response.status().message());
  }

  template <typename Request, typename Response>
  absl::StatusOr<Response> Call(Method<Request, Response> method, const Request& request) const {
    grpc::ClientContext context;
    context.set_deadline(
        gpr_time_from_nanos(absl::ToInt64Nanoseconds(timer_->Timeout()), GPR_TIMESPAN));
    if (!token_.empty()) context.AddMetadata("token", token_);
    grpc::CompletionQueue queue;
    Response response;
    grpc::Status status;
    const auto call = grpc::TemplatedGenericStub<Request, Response>(channel_).PrepareUnaryCall(
        &context, method.path, request, &queue);
    call->StartCall();
    call->Finish(&response, &status, &response);
    void* tag = nullptr;
    bool done = false;
    queue.Next(&tag, &done);
    if (status.ok()) return response;
    const bool needs_user = absl::StrContains(status.error_message(), "user name is empty");
    return absl::Status(needs_user ? absl::StatusCode::kPermissionDenied
                                   : static_cast<absl::StatusCode>(status.error_code()),
                        WhyNoConnection(status, address_));
  }

 private:
  MemberProbe(std::shared_ptr<grpc::Channel> channel, std::string address, const ProbeTimer* timer)
      : channel_(std::move(channel)), address_(std::move(address)), timer_(timer) {}

  std::shared_ptr<grpc::Channel> channel_;
  std::string address_;
  const ProbeTimer* timer_;
  std::string token_;
};

absl::StatusOr<MemberStatus> AskForStatus(const MemberProbe& member) {
  const auto response = member.Call(kStatus, {});
  if (!response.ok()) return response.status();
  return MemberStatus{.version = response->version(),
                      .cluster_id = response->header().cluster_id(),
                      .has_leader = response->leader() != 0,
                      .db_bytes = response->db_size(),
                      .quota_bytes = response->db_size_quota(),
                      .alarms = {response->errors().begin(), response->errors().end()}};
}

absl::StatusOr<int> CountVoters(const MemberProbe& member) {
  const auto response = member.Call(kMemberList, {});
  if (!response.ok()) return response.status();
  return static_cast<int>(std::count_if(response->members().begin(), response->members().end(),
                                        [](const auto& one) { return !one.is_learner(); }));
}

// etcd checks the permissions of both branches, and this condition never takes the one that writes.
absl::Status TryAccess(const MemberProbe& member, const std::string& key) {
  rpc::TxnRequest request;
  rpc::Compare& never = *request.add_compare();
  never.set_target(rpc::Compare::MOD);
  never.set_key(key);
  never.set_mod_revision(-1);
  request.add_success()->mutable_request_put()->set_key(key);
  return member.Call(kTxn, request).status();
}

absl::StatusOr<int64_t> CountUncompacted(const MemberProbe& member, const std::string& key) {
  rpc::RangeRequest request;
  request.set_key(key);
  request.set_revision(1);
  const auto response = member.Call(kRange, request);
  if (absl::IsOutOfRange(response.status())) return 0;
  if (!response.ok()) return response.status();
  return response->header().revision();
}

}  // namespace

Findings DiagnoseEtcd(const EtcdUrl& url, const ProbeTimer& timer) {
  Findings findings;
  std::vector<MemberFacts> members;
  std::optional<ClusterFacts> cluster;
  const std::string key = KeyNames(url.prefix).Fence("doctor");
  for (const std::string& address : url.servers) {
    if (timer.expired()) {
      SkipForLackOfTime(&findings, "etcd-member", address);
      continue;
    }
    const auto probe = MemberProbe::Open(url, address, &timer);
    const auto status = probe.ok() ? AskForStatus(*probe) : probe.status();
    members.push_back({address, status});
    const bool serves =
        status.ok() ? status->has_leader : absl::IsPermissionDenied(status.status());
    if (serves && !cluster.has_value()) {
      cluster = {url.prefix, CountVoters(*probe), TryAccess(*probe, key),
                 CountUncompacted(*probe, key)};
    }
  }
  JudgeMembers(members, &findings);
  if (cluster.has_value()) JudgeCluster(*cluster, &findings);
  return findings;
}

}  // namespace holdfast::etcd
