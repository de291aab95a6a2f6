// SPDX-License-Identifier: Apache-2.0
#include "src/store/etcd/changes.h"

#include <algorithm>
#include <utility>

#include "absl/hash/hash.h"
#include "absl/strings/str_cat.h"
#include "src/store/etcd/stored.h"
#include "src/store/etcd/verdict.h"

namespace holdfast::etcd {

using versioned::OnReply;
using versioned::Reply;

namespace {

// While this many are in flight, further changes wait and share the next one.
constexpr size_t kMaxTransactions = 8;
// etcd accepts 1.5 MB, and one record may have 1 MB.
constexpr size_t kMaxBatchBytes = 256'000;
constexpr int kMaxRefusals = 4;
constexpr absl::Duration kEventsKept = absl::Seconds(10);
// An etcd lease of this length serves many renewals, which saves each of them a round trip.
constexpr absl::Duration kRenewalKeptIfSlow = absl::Minutes(5);
// If a record lasts for fewer round trips, its renewal cannot spare one for an emptier etcd lease.
constexpr int kUrgentRoundTrips = 15;

Reply NotDone(const grpc::Status& why) {
  Reply reply;
  reply.kind = Reply::Kind::kFailed;
  reply.failure = FailureOf(why);
  reply.failure.maybe_applied = false;
  return reply;
}

void AddPutTo(rpc::TxnRequest* request, const std::string& key, std::string value, int64_t lease) {
  rpc::PutRequest& put = *request->add_success()->mutable_request_put();
  put.set_key(key);
  put.set_value(std::move(value));
  put.set_lease(lease);
}

void RewriteFenceIn(rpc::TxnRequest* request, const Fence& fence) {
  rpc::PutRequest& put = *request->add_success()->mutable_request_put();
  put.set_key(fence.key);
  put.set_value(fence.value);
  put.set_ignore_lease(true);
}

}  // namespace

void AddFenceTo(rpc::TxnRequest* request, const Fence& fence) {
  rpc::Compare& compare = *request->add_compare();
  compare.set_target(rpc::Compare::VALUE);
  compare.set_key(fence.key);
  compare.set_value(fence.value);
  rpc::Compare& not_older = *request->add_compare();
  not_older.set_target(rpc::Compare::MOD);
  not_older.set_result(rpc::Compare::GREATER);
  not_older.set_key(fence.key);
  not_older.set_mod_revision(fence.revision - 1);
}

Changes::Changes(Calls* calls, Leases* leases, const KeyNames* names, Fence* fence,
                 std::string event_prefix, Calls::OnBroken on_broken)
    : calls_(calls),
      leases_(leases),
      names_(names),
      fence_(*fence),
      event_prefix_(std::move(event_prefix)),
      on_broken_(std::move(on_broken)) {}

void Changes::Commit(versioned::Change change, OnReply on_reply) {
  FindLease({.change = std::move(change), .on_reply = std::move(on_reply)});
}

void Changes::Publish(std::string news, OnReply on_reply) {
  FindLease(
      {.change = {.name = {}, .expected = {}, .value = "", .keep = {}, .news = std::move(news)},
       .on_reply = std::move(on_reply),
       .events_only = true});
}

void Changes::FindLease(Write write) {
  const versioned::Change& change = write.change;
  Leases::RecordId record = absl::HashOf(change.name);
  if (change.value.empty()) leases_->Detach(std::exchange(record, 0));
  if (change.value.empty() && change.news.empty()) return ready_.push_back(std::move(write));
  absl::Duration keep = change.value.empty() ? kEventsKept : change.keep;
  if (change.renews() && calls_->slow()) keep = std::max(keep, kRenewalKeptIfSlow);
  const bool is_urgent =
      change.renews() && change.keep < kUrgentRoundTrips * calls_->last_round_trip();
  write.lease = leases_->Cached(keep, record, is_urgent);
  write.lease_age = leases_->AgeFor(keep);
  if (write.lease != 0) return ready_.push_back(std::move(write));
  leases_->Find(
      keep,
      [this, keep, write = std::move(write)](const grpc::Status& status, int64_t lease) {
        if (!status.ok()) return write.on_reply(NotDone(status));
        ready_.push_back(write);
        ready_.back().lease = lease;
        ready_.back().lease_age = leases_->AgeFor(keep);
      },
      record);
}

Changes::Batch Changes::NextBatch() {
  Batch batch;
  size_t bytes = 0;
  while (!ready_.empty() && batch.size() < kMaxChangesPerTransaction) {
    const Write& next = ready_.front();
    bytes += next.change.value.size() + next.change.news.size();
    // A change from a refused batch is retried alone, because another change may have been the
    // cause.
    const bool alone = next.refusals > 0 || bytes > kMaxBatchBytes;
    if (alone && !batch.empty()) break;
    batch.push_back(std::move(ready_.front()));
    ready_.pop_front();
    if (alone) break;
  }
  return batch;
}

void Changes::Flush() {
  while (!ready_.empty() && in_flight_ < kMaxTransactions) Send(NextBatch());
  if (!calls_->slow()) return;
  // A renewal cannot spare the round trip that it would wait here.
  const auto renews = [](const Write& write) { return write.change.renews(); };
  std::stable_partition(ready_.begin(), ready_.end(), renews);
  while (!ready_.empty() && renews(ready_.front())) Send(NextBatch());
}

void Changes::Send(Batch batch) {
  rpc::TxnRequest request;
  AddFenceTo(&request, fence_);
  for (size_t i = 0; i < batch.size(); ++i) {
    AddTo(request.add_success()->mutable_request_txn(), batch[i], i);
  }
  // Removals go without it, so that a full etcd accepts them. A lost removal frees no key.
  const bool stores =
      std::ranges::any_of(batch, [](const Write& write) { return !write.change.value.empty(); });
  if (stores) RewriteFenceIn(request.add_success()->mutable_request_txn(), fence_);
  ++in_flight_;
  calls_->Invoke(kTxn, std::move(request),
                 [this, stores, batch = std::move(batch)](
                     const grpc::Status& status, const rpc::TxnResponse& response) mutable {
                   --in_flight_;
                   if (stores && status.ok() && response.succeeded()) {
                     fence_.revision = std::max(fence_.revision, response.header().revision());
                   }
                   OnResponse(std::move(batch), status, response);
                 });
}

void Changes::AddTo(rpc::TxnRequest* request, const Write& write, size_t number) const {
  const versioned::Change& change = write.change;
  if (!write.events_only) {
    const std::string key = names_->Record(change.name);
    rpc::Compare& compare = *request->add_compare();
    compare.set_target(rpc::Compare::MOD);
    compare.set_key(key);
    compare.set_mod_revision(EtcdRevisionOf(change.expected.revision));
    request->add_failure()->mutable_request_range()->set_key(key);
    if (change.value.empty()) {
      request->add_success()->mutable_request_delete_range()->set_key(key);
    } else {
      AddPutTo(request, key, Pack(Stamp(change.value, write.lease_age), number), write.lease);
    }
  }
  // A transaction must not write a key twice, so each event key has the number of its change.
  if (!change.news.empty()) {
    AddPutTo(request, absl::StrCat(event_prefix_, number), Pack(change.news, number), write.lease);
  }
}

void Changes::OnResponse(Batch batch, const grpc::Status& status,
                         const rpc::TxnResponse& response) {
  if (!status.ok()) return OnRefused(std::move(batch), status);
  if (response.succeeded() && response.responses_size() < static_cast<int>(batch.size())) {
    const grpc::Status odd(grpc::StatusCode::UNAVAILABLE, "etcd returned an incomplete response");
    OnRefused(std::move(batch), odd);
    return on_broken_(odd);
  }
  if (!response.succeeded()) {
    const grpc::Status gone(grpc::StatusCode::UNAVAILABLE, kFenceGone);
    for (const Write& write : batch) write.on_reply(NotDone(gone));
    return on_broken_(gone);
  }
  const int64_t revision = response.header().revision();
  for (size_t i = 0; i < batch.size(); ++i) {
    const rpc::TxnResponse& one = response.responses(static_cast<int>(i)).response_txn();
    Reply reply;
    if (one.succeeded()) {
      reply.now = SnapshotAfter(batch[i].change.value, i, revision);
    } else {
      reply.kind = Reply::Kind::kConflict;
      reply.now = SnapshotOf(one.responses(0).response_range().kvs(), revision);
    }
    batch[i].on_reply(std::move(reply));
  }
}

void Changes::OnRefused(Batch batch, const grpc::Status& status) {
  const Verdict verdict = VerdictOn(status);
  for (Write& write : batch) {
    const bool again = verdict == Verdict::kLeaseGone || batch.size() > 1;
    if (verdict == Verdict::kUnknown || !again || ++write.refusals > kMaxRefusals) {
      Reply reply = NotDone(status);
      reply.failure.maybe_applied = verdict == Verdict::kUnknown;
      write.on_reply(std::move(reply));
      continue;
    }
    if (verdict == Verdict::kLeaseGone) leases_->Forget(write.lease);
    FindLease(std::move(write));
  }
}

void Changes::Fail(const grpc::Status& why) {
  for (const Write& write : std::exchange(ready_, {})) write.on_reply(NotDone(why));
}

}  // namespace holdfast::etcd
