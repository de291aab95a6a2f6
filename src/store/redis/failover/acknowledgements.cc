// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/failover/acknowledgements.h"

#include <string>

#include "absl/strings/str_cat.h"
#include "src/store/redis/net/server_info.h"
#include "src/store/redis/protocol/codec.h"

namespace holdfast::redis {
namespace {

// The server runs no other command of this connection meanwhile.
constexpr absl::string_view kWaitTimeoutMs = "500";
// If the replicas lag, each of these takes the whole timeout, one after the other.
constexpr size_t kMaxWaitsInFlight = 8;
// While a server that hides its failovers has no replica.
constexpr absl::Duration kRecountInterval = absl::Seconds(1);

bool IsGrantOrRenewal(const decltype(StoreReply::result)& result) {
  return std::holds_alternative<Granted>(result) || std::holds_alternative<Renewed>(result);
}

}  // namespace

void Acknowledgements::OnServer(const ServerInfo& server, const std::string& wait_error) {
  hides_failover_ = server.repl_id.empty();
  wait_error_ = wait_error;
  lagging_ = false;
  NoteReported(hides_failover_ ? server.connected_replicas : 0);
}

void Acknowledgements::NoteReported(size_t replicas) {
  counted_at_ = clock_.Now();
  most_reported_ = std::max(most_reported_, replicas);
  replica_may_lag_ |= (wait_error_.empty() ? replicas : 0) < most_reported_;
  if (std::exchange(reported_, replicas) == replicas || replicas == 0) return;
  if (wait_error_.empty()) {
    return log_(LogLevel::kInfo, absl::StrCat("the server hides its replication id, so each grant "
                                              "and renewal waits for its replicas: ",
                                              replicas));
  }
  log_(LogLevel::kError,
       absl::StrCat("the server has replicas, but reports no replication id and refuses WAIT (",
                    wait_error_,
                    "). A failover can give a lock a second holder; use a plan that has WAIT, or "
                    "another store"));
}

void Acknowledgements::Ask() {
  if (waits_in_flight_ >= (lagging_ ? 1 : kMaxWaitsInFlight)) return;
  if (!std::exchange(owed_, false)) return;
  if (const size_t required = this->required(); required > 0) {
    const auto on_reply = [this, required](const redisReply* reply) {
      --waits_in_flight_;
      if (reply == nullptr) return;
      OnWaited(*reply, required);
      Ask();
    };
    if (connection_.Call({"WAIT", std::to_string(required), kWaitTimeoutMs}, on_reply))
      ++waits_in_flight_;
  }
  if (hides_failover_ && (waits() || clock_.Now() >= counted_at_ + kRecountInterval)) {
    counted_at_ = clock_.Now();
    connection_.Call({"INFO", "replication"}, [this](const redisReply* reply) {
      if (reply != nullptr) OnCounted(*reply);
    });
  }
  if (repl_id_.empty()) return;
  connection_.Call({"INFO", "replication"}, [this](const redisReply* reply) {
    if (reply != nullptr) OnIdentity(*reply);
  });
}

bool Acknowledgements::Hold(uint64_t id, const decltype(StoreReply::result)& result) {
  if (!waits() || !IsGrantOrRenewal(result)) return false;
  held_.emplace_back(id, result);
  if (owed_) {  // it was not sent at the end of a loop iteration
    Ask();
    connection_.Flush();
  }
  return true;
}

void Acknowledgements::OnWaited(const redisReply& reply, size_t required) {
  if (reply.type != REDIS_REPLY_INTEGER) {
    return Fail(Refusal(absl::StrCat("WAIT: ", TextOf(&reply)), /*maybe_applied=*/true));
  }
  acknowledged_ = static_cast<size_t>(reply.integer);
  lagging_ = acknowledged_ < required;
  if (lagging_) {
    const bool has_offsets = !repl_id_.empty();
    for (auto& [id, result] : has_offsets ? std::exchange(held_, {}) : TakeAll()) {
      if (has_offsets && std::holds_alternative<Renewed>(result)) {
        held_.emplace_back(id, std::move(result));
      } else {
        deliver_(id, Shortfall(required));
      }
    }
    owed_ = owed_ || !held_.empty() || !unreplicated_.empty();
  } else if (repl_id_.empty() && !hides_failover_) {
    DeliverAll();
  }
}

StoreFailure Acknowledgements::Shortfall(size_t required) const {
  return {StoreFailureKind::kRefused, true,
          absl::StrCat("only ", acknowledged_, " of ", required, " replicas acknowledged the write",
                       required == configured_ ? " (--replication)" : "")};
}

void Acknowledgements::AwaitOffset(const ServerInfo& server) {
  const BootTime now = clock_.Now();
  if (!held_.empty()) unreplicated_.push_back({server.offset, now, std::exchange(held_, {})});
  while (!unreplicated_.empty()) {
    Unreplicated& oldest = unreplicated_.front();
    const auto has_it = [&](const auto& replica) { return replica.offset >= oldest.offset; };
    const bool replicated =
        oldest.offset > 0 &&
        std::cmp_greater_equal(std::ranges::count_if(server.replicas, has_it), required());
    const bool in_time = now - oldest.since < connection_.reply_timeout();
    if (!replicated && in_time && server.replicas.size() >= required()) return;
    Results renewals = std::move(oldest.renewals);
    unreplicated_.pop_front();
    for (auto& [id, result] : renewals) {
      if (!replicated) result = Shortfall(required());
      deliver_(id, std::move(result));
    }
  }
}

// A replica that has attached since the last count may lack what waits here.
void Acknowledgements::OnCounted(const redisReply& reply) {
  if (IsError(&reply))
    return Fail(Refusal(absl::StrCat("INFO: ", TextOf(&reply)), /*maybe_applied=*/true));
  ServerInfo server;
  ParseInfo(TextOf(&reply), &server);
  if (acknowledged_ >= most_reported_) replica_may_lag_ = false;
  NoteReported(server.connected_replicas);
  if (std::exchange(acknowledged_, 0) >= required()) return DeliverAll();
  Fail({StoreFailureKind::kRefused, true, "the server's replicas have changed"});
}

void Acknowledgements::OnIdentity(const redisReply& reply) {
  if (repl_id_.empty()) return DeliverAll();  // its last replica has left since
  ServerInfo server;
  ParseInfo(TextOf(&reply), &server);
  if (server.repl_id == repl_id_ && server.role == kPrimaryRole) {
    return lagging_ ? AwaitOffset(server) : DeliverAll();
  }
  connection_.Break("the server's role changed during the request");
}

Acknowledgements::Results Acknowledgements::TakeAll() {
  Results all = std::exchange(held_, {});
  for (; !unreplicated_.empty(); unreplicated_.pop_back()) {
    const Results& earlier = unreplicated_.back().renewals;
    all.insert(all.begin(), earlier.begin(), earlier.end());
  }
  return all;
}

void Acknowledgements::DeliverAll() {
  for (auto& [id, result] : TakeAll()) deliver_(id, std::move(result));
}

void Acknowledgements::Fail(const StoreFailure& why) {
  for (const auto& [id, result] : TakeAll()) deliver_(id, why);
}

}  // namespace holdfast::redis
