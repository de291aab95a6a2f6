// SPDX-License-Identifier: Apache-2.0
#include "src/store/etcd/changes.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "src/store/etcd/stored.h"
#include "src/store/etcd/verdict.h"

namespace holdfast::etcd {

using versioned::OnReply;
using versioned::Reply;

namespace {

// What comes while so many are on their way waits, and shares the next.
constexpr size_t kMostTransactions = 8;
// etcd takes 1.5 MB, a record may have 1 MB.
constexpr size_t kMostBytes = 256'000;
constexpr int kMostRefusals = 4;
constexpr absl::Duration kNewsKept = absl::Seconds(10);
// An etcd lease of this length serves many renewals, which saves each of them a round trip.
constexpr absl::Duration kRenewalKeptIfSlow = absl::Minutes(5);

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

}  // namespace

void AddFenceTo(rpc::TxnRequest* request, const Fence& fence) {
  rpc::Compare& compare = *request->add_compare();
  compare.set_target(rpc::Compare::VALUE);
  compare.set_key(fence.key);
  compare.set_value(fence.value);
}

Changes::Changes(Calls* calls, Leases* leases, const KeyNames* names, Fence fence,
                 std::string news_key, Calls::OnBroken on_broken)
    : calls_(calls),
      leases_(leases),
      names_(names),
      fence_(std::move(fence)),
      news_key_(std::move(news_key)),
      on_broken_(std::move(on_broken)) {}

void Changes::Commit(versioned::Change change, OnReply on_reply) {
  FindLease({.change = std::move(change), .on_reply = std::move(on_reply)});
}

void Changes::Publish(std::string news, OnReply on_reply) {
  FindLease(
      {.change = {.name = {}, .expected = {}, .value = "", .keep = {}, .news = std::move(news)},
       .on_reply = std::move(on_reply),
       .news_only = true});
}

void Changes::FindLease(Work work) {
  const versioned::Change& change = work.change;
  if (change.value.empty() && change.news.empty()) return ready_.push_back(std::move(work));
  absl::Duration keep = change.value.empty() ? kNewsKept : change.keep;
  if (change.renews() && calls_->slow()) keep = std::max(keep, kRenewalKeptIfSlow);
  work.lease = leases_->AtHand(keep);
  work.lease_age = leases_->AgeFor(keep);
  if (work.lease != 0) return ready_.push_back(std::move(work));
  leases_->Find(keep,
                [this, keep, work = std::move(work)](const grpc::Status& status, int64_t lease) {
                  if (!status.ok()) return work.on_reply(NotDone(status));
                  ready_.push_back(work);
                  ready_.back().lease = lease;
                  ready_.back().lease_age = leases_->AgeFor(keep);
                });
}

Changes::Batch Changes::NextBatch() {
  Batch batch;
  size_t bytes = 0;
  while (!ready_.empty() && batch.size() < kMostInTransaction) {
    const Work& next = ready_.front();
    bytes += next.change.value.size() + next.change.news.size();
    // What was refused in company is carried out alone: it may be for another's sake.
    const bool alone = next.refusals > 0 || bytes > kMostBytes;
    if (alone && !batch.empty()) break;
    batch.push_back(std::move(ready_.front()));
    ready_.pop_front();
    if (alone) break;
  }
  return batch;
}

void Changes::Flush() {
  while (!ready_.empty() && in_flight_ < kMostTransactions) Send(NextBatch());
  if (!calls_->slow()) return;
  // A renewal cannot spare the round trip that it would wait here.
  const auto renews = [](const Work& work) { return work.change.renews(); };
  std::stable_partition(ready_.begin(), ready_.end(), renews);
  while (!ready_.empty() && renews(ready_.front())) Send(NextBatch());
}

void Changes::Send(Batch batch) {
  rpc::TxnRequest request;
  AddFenceTo(&request, fence_);
  for (size_t i = 0; i < batch.size(); ++i) {
    AddTo(request.add_success()->mutable_request_txn(), batch[i], i);
  }
  ++in_flight_;
  calls_->Ask(kTxn, std::move(request),
              [this, batch = std::move(batch)](const grpc::Status& status,
                                               const rpc::TxnResponse& response) mutable {
                --in_flight_;
                OnAnswer(std::move(batch), status, response);
              });
}

void Changes::AddTo(rpc::TxnRequest* request, const Work& work, size_t number) const {
  const versioned::Change& change = work.change;
  if (!work.news_only) {
    const std::string key = names_->Record(change.name);
    rpc::Compare& compare = *request->add_compare();
    compare.set_target(rpc::Compare::MOD);
    compare.set_key(key);
    compare.set_mod_revision(EtcdRevisionOf(change.expected.revision));
    request->add_failure()->mutable_request_range()->set_key(key);
    if (change.value.empty()) {
      request->add_success()->mutable_request_delete_range()->set_key(key);
    } else {
      AddPutTo(request, key, Pack(Stamp(change.value, work.lease_age), number), work.lease);
    }
  }
  // A transaction writes no key twice.
  if (!change.news.empty()) {
    AddPutTo(request, absl::StrCat(news_key_, number), Pack(change.news, number), work.lease);
  }
}

void Changes::OnAnswer(Batch batch, const grpc::Status& status, const rpc::TxnResponse& response) {
  if (!status.ok()) return OnRefused(std::move(batch), status);
  if (response.succeeded() && response.responses_size() != static_cast<int>(batch.size())) {
    const grpc::Status odd(grpc::StatusCode::UNAVAILABLE, "etcd returned an incomplete response");
    OnRefused(std::move(batch), odd);
    return on_broken_(odd);
  }
  if (!response.succeeded()) {
    const grpc::Status gone(grpc::StatusCode::UNAVAILABLE, kFenceGone);
    for (const Work& work : batch) work.on_reply(NotDone(gone));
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
  for (Work& work : batch) {
    const bool again = verdict == Verdict::kLeaseGone || batch.size() > 1;
    if (verdict == Verdict::kUnknown || !again || ++work.refusals > kMostRefusals) {
      Reply reply = NotDone(status);
      reply.failure.maybe_applied = verdict == Verdict::kUnknown;
      work.on_reply(std::move(reply));
      continue;
    }
    if (verdict == Verdict::kLeaseGone) leases_->Forget(work.lease);
    FindLease(std::move(work));
  }
}

void Changes::Fail(const grpc::Status& why) {
  for (const Work& work : std::exchange(ready_, {})) work.on_reply(NotDone(why));
}

}  // namespace holdfast::etcd
