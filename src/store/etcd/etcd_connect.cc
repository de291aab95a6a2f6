// SPDX-License-Identifier: Apache-2.0
//
// Opens a connection: checks which cluster the member belongs to, and writes the fence (changes.h).
#include <algorithm>
#include <tuple>
#include <utility>

#include "absl/strings/str_cat.h"
#include "src/store/etcd/etcd_channel.h"
#include "src/store/etcd/etcd_service_impl.h"
#include "src/store/etcd/verdict.h"
#include "src/store/resolver.h"

namespace holdfast::etcd {

void EtcdService::Connect(size_t turn) {
  const std::string& server = url_.servers[turn % url_.servers.size()];
  auto channel = MakeChannel(url_, server, probed_.first == turn ? probed_.second : "");
  absl::StatusOr<Login> login = ReadLogin(url_);
  if (!channel.ok() || !login.ok()) {
    return Down(std::string((channel.ok() ? login.status() : channel.status()).message()),
                /*was_up=*/false);
  }
  connection_ = std::make_unique<Connection>(server, *std::move(channel), *login,
                                             !url_.cert_file.empty(), completions_.get(), clock_,
                                             [this](const grpc::Status& why) { Break(why); });
  connection_->began = clock_->Now();
  connection_->fence_value = absl::StrCat(absl::Hex(++attempts_, absl::kZeroPad12));
  connection_->replaced = fence_;
  ListMembers();
  SetTimer(kRetryInterval);
}

// The last step of an attempt is a watch, which is no call.
std::optional<BootTime> EtcdService::WaitingSince() {
  const std::optional<BootTime> since = connection_->calls.WaitingSince();
  return since.has_value() || up_ ? since : connection_->calls.last_response_at();
}

// A name can have the addresses of several members, and gRPC would stay with a frozen one. So each
// round of probes tries the next address.
std::shared_ptr<void> EtcdService::Probe(size_t turn, std::function<void()> answered) {
  struct Running {
    explicit Running(uv_loop_t* loop) : resolver(loop) {}
    Resolver resolver;
    std::unique_ptr<Calls> calls;
  };
  const std::string& server = url_.servers[turn % url_.servers.size()];
  if (server.starts_with('[')) return ProbeAddress(turn, "", std::move(answered));
  auto probe = std::make_shared<Running>(loop_);
  const auto on_address = [this, turn, answered, running = probe.get()](const auto& address) {
    running->calls = ProbeAddress(turn, address.value_or(""), answered);
  };
  probe->resolver.Resolve(server.substr(0, server.rfind(':')), turn / url_.servers.size(),
                          on_address);
  return probe;
}

// It writes, because a cluster with slow disks may still read quickly.
std::unique_ptr<Calls> EtcdService::ProbeAddress(size_t turn, const std::string& address,
                                                 std::function<void()> answered) {
  auto channel = MakeChannel(url_, url_.servers[turn % url_.servers.size()], address);
  const absl::StatusOr<Login> login = ReadLogin(url_);
  if (!channel.ok() || !login.ok()) return nullptr;
  auto calls = std::make_unique<Calls>(*std::move(channel), completions_.get(), *login, clock_,
                                       [](const grpc::Status& /*why*/) {});
  calls->ExpectCluster(cluster_id_);
  rpc::LeaseGrantRequest request;
  request.set_ttl(1);
  calls->Invoke(kLeaseGrant, std::move(request),
                [this, turn, address, answered = std::move(answered)](const auto& /*status*/,
                                                                      auto& /*lease*/) {
                  probed_ = {turn, address};
                  answered();
                });
  return calls;
}

// A gateway or a strict role may refuse it. The cluster then counts as one member.
void EtcdService::ListMembers() {
  const auto on_response = [this](const grpc::Status& status, const rpc::MemberListResponse& list) {
    if (VerdictOn(status) == Verdict::kUnknown) return;  // the connection broke
    const auto voters = std::ranges::count_if(
        list.members(), [](const auto& member) { return !member.is_learner(); });
    connection_->members = std::max<size_t>(1, static_cast<size_t>(voters));
    connection_->retry = [this] { GrantFenceLease(); };
    GrantFenceLease();
  };
  connection_->calls.Invoke(kMemberList, rpc::MemberListRequest(), on_response);
}

void EtcdService::GrantFenceLease() {
  rpc::LeaseGrantRequest request;
  request.set_ttl(absl::ToInt64Seconds(fence_term_.keep()));
  const auto on_response = [this](const grpc::Status& status,
                                  const rpc::LeaseGrantResponse& granted) {
    if (VerdictOn(status) == Verdict::kUnknown) return;  // the connection broke
    if (!status.ok()) return Break(status);
    if (connection_->lease != 0) return;
    const uint64_t cluster = granted.header().cluster_id();
    if (pin_.Judge(connection_->server, absl::StrCat(cluster), connection_->members) ==
        ClusterPin::Verdict::kRefuse) {
      return Break({grpc::StatusCode::PERMISSION_DENIED, pin_.WhyRefused(connection_->server)});
    }
    // gRPC reconnects by itself, possibly to another cluster at the same address.
    connection_->calls.ExpectCluster(cluster);
    cluster_id_ = cluster;
    connection_->lease = granted.id();
    connection_->retry = [this] { WriteFence(); };
    WriteFence();
  };
  connection_->calls.Invoke(kLeaseGrant, std::move(request), on_response);
}

// The write is conditional on the previous fence. So a repeated request takes effect once, and a
// late one cannot overwrite a newer fence.
void EtcdService::WriteFence() {
  const Fence& fence = connection_->replaced;
  rpc::TxnRequest request;
  rpc::Compare& compare = *request.add_compare();
  compare.set_target(rpc::Compare::MOD);
  compare.set_key(fence.key);
  compare.set_mod_revision(fence.revision);
  if (fence.revision != 0) AddFenceTo(&request, fence);
  rpc::PutRequest& put = *request.add_success()->mutable_request_put();
  put.set_key(fence.key);
  put.set_value(connection_->fence_value);
  put.set_lease(connection_->lease);
  request.add_failure()->mutable_request_range()->set_key(fence.key);
  const auto on_response = [this](const grpc::Status& status, const rpc::TxnResponse& response) {
    if (VerdictOn(status) == Verdict::kUnknown) return;  // the connection broke
    if (!status.ok()) return Break(status);
    if (connection_->retry != nullptr) OnFence(response);
  };
  connection_->calls.Invoke(kTxn, std::move(request), on_response);
}

bool EtcdService::ShowsLoss(const Fence& stored) const {
  if (stored.revision == 0) return fence_term_.MustExist(clock_->Now());
  // A later value is from an attempt that got no response, and that had made this check.
  return std::tie(stored.value, stored.revision) < std::tie(fence_.value, fence_.revision);
}

void EtcdService::OnFence(const rpc::TxnResponse& response) {
  Fence stored{fence_.key, connection_->fence_value, response.header().revision()};
  if (!response.succeeded()) {
    const auto& found = response.responses(0).response_range().kvs();
    stored.value = found.empty() ? "" : found[0].value();
    stored.revision = found.empty() ? 0 : found[0].mod_revision();
  }
  if (stored.value != connection_->fence_value) {
    has_lost_data_ |= ShowsLoss(stored);
    connection_->replaced = std::move(stored);
    return WriteFence();
  }
  fence_ = std::move(stored);
  fence_term_.Extend(connection_->began);
  connection_->retry = nullptr;
  const auto on_broken = [this](const grpc::Status& why) { Break(why); };
  connection_->changes =
      std::make_unique<Changes>(&connection_->calls, &connection_->leases, &names_, &fence_,
                                absl::StrCat(names_.EventPrefix(), id_, "/"), on_broken);
  connection_->watches =
      std::make_unique<Watches>(&connection_->calls, completions_.get(), on_broken);
  WatchAudience();
}

void EtcdService::RenewFence() {
  connection_->leases.Find(
      fence_term_.keep(), [this, asked = clock_->Now()](const grpc::Status& status, int64_t lease) {
        if (!status.ok()) return;  // there is time for some more attempts
        rpc::TxnRequest request;
        AddFenceTo(&request, fence_);
        rpc::PutRequest& put = *request.add_success()->mutable_request_put();
        put.set_key(fence_.key);
        put.set_value(fence_.value);
        put.set_lease(lease);
        connection_->calls.Invoke(
            kTxn, std::move(request),
            [this, asked](const grpc::Status& answer, rpc::TxnResponse& response) {
              if (!answer.ok()) return;
              if (!response.succeeded()) return Break({grpc::StatusCode::UNAVAILABLE, kFenceGone});
              fence_.revision = std::max(fence_.revision, response.header().revision());
              fence_term_.Extend(asked);
            });
      });
}

}  // namespace holdfast::etcd
