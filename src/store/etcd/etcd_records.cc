// SPDX-License-Identifier: Apache-2.0
//
// Records: each is a key of etcd.
#include <utility>

#include "src/base/limits.h"
#include "src/store/etcd/etcd_service_impl.h"
#include "src/store/etcd/stored.h"
#include "src/store/etcd/verdict.h"

namespace holdfast::etcd {

using versioned::OnReply;
using versioned::Reply;
using versioned::Snapshot;

OnReply EtcdService::WithAge(OnReply on_reply) {
  return [this, on_reply = std::move(on_reply)](Reply reply) {
    if (reply.now.timer == 0 || !up_) return on_reply(std::move(reply));
    const auto kept = std::make_shared<Reply>(std::move(reply));
    connection_->ages.Fill({&kept->now}, [kept, on_reply] { on_reply(std::move(*kept)); });
  };
}

void EtcdService::Commit(versioned::Change change, OnReply on_reply) {
  if (!up_) return AnswerUnreachable(std::move(on_reply));
  // The age costs a round trip after a conflict.
  if (!change.renews() || !connection_->calls.slow()) on_reply = WithAge(std::move(on_reply));
  connection_->changes->Commit(std::move(change), std::move(on_reply));
}

void EtcdService::Read(const KeyName& name, OnReply on_reply) {
  if (!up_) return AnswerUnreachable(std::move(on_reply));
  rpc::RangeRequest request;
  request.set_key(names_.Record(name));
  connection_->calls.Ask(
      kRange, std::move(request),
      [on_reply = WithAge(std::move(on_reply))](const grpc::Status& status,
                                                rpc::RangeResponse& response) {
        if (!status.ok()) return on_reply(Failed(status));
        on_reply({.now = SnapshotOf(response.kvs(), response.header().revision())});
      });
}

void EtcdService::Watch(const KeyName& name, OnReply on_reply) {
  if (!up_) return AnswerUnreachable(std::move(on_reply));
  Unwatch(name);
  // Until it is answered.
  const auto unanswered = std::make_shared<OnReply>(std::move(on_reply));
  const auto on_read = [this, name, unanswered](const rpc::RangeResponse& response) {
    Snapshot now = SnapshotOf(response.kvs(), response.header().revision());
    if (*unanswered == nullptr) return listener_->OnRecordChanged(name, std::move(now));
    std::exchange(*unanswered, nullptr)({.now = std::move(now)});
  };
  const auto on_event = [this, name](const rpc::Event& event) {
    listener_->OnRecordChanged(name, SnapshotOf(event));
  };
  const auto on_over = [this, name, unanswered](const grpc::Status& why) {
    watched_.erase(name);
    if (*unanswered != nullptr) std::exchange(*unanswered, nullptr)(Failed(why));
  };
  watched_[name] = {
      connection_->watches->Add({.key = names_.Record(name)}, {on_read, on_event, on_over}),
      unanswered};
}

void EtcdService::Unwatch(const KeyName& name) {
  const auto it = watched_.find(name);
  if (it == watched_.end()) return;
  const Watched watched = std::move(it->second);
  watched_.erase(it);
  // None is left where this is asked for by somebody who is told that the connection broke.
  if (connection_ != nullptr) connection_->watches->Remove(watched.number);
  if (*watched.unanswered != nullptr) Read(name, std::exchange(*watched.unanswered, nullptr));
}

void EtcdService::List(const std::string& ns, const std::string& prefix, const std::string& cursor,
                       std::function<void(versioned::Page)> on_page) {
  if (up_) return List(ns, prefix, cursor, limits::kKeysPerListStep, on_page);
  versioned::Page page;
  page.failed = true;
  page.failure = {StoreFailureKind::kUnreachable, false, why_down_};
  Later([on_page = std::move(on_page), page] { on_page(page); });
}

void EtcdService::List(const std::string& ns, const std::string& prefix, const std::string& cursor,
                       size_t most, const std::function<void(versioned::Page)>& on_page) {
  const std::string all = names_.Records(ns);
  rpc::RangeRequest request;
  // The cursor is the last key that was told: the next one is it with a byte more.
  request.set_key(cursor.empty() ? all + prefix : all + cursor + '\0');
  request.set_range_end(BehindAll(all + prefix));
  request.set_limit(static_cast<int64_t>(most));
  const auto on_answer = [=, this, skip = all.size()](const grpc::Status& status,
                                                      const rpc::RangeResponse& response) {
    // Nearly all records are small, and an answer has a bound (etcd_channel.cc).
    if (status.error_code() == grpc::StatusCode::RESOURCE_EXHAUSTED && most > 1) {
      return List(ns, prefix, cursor, (most + 7) / 8, on_page);
    }
    versioned::Page page;
    if (!status.ok()) {
      page.failed = true;
      page.failure = FailureOf(status);
      return on_page(std::move(page));
    }
    for (const rpc::KeyValue& record : response.kvs()) {
      page.records.emplace_back(KeyName{ns, record.key().substr(skip)},
                                SnapshotOf(record, response.header().revision()));
    }
    if (response.more()) page.next_cursor = page.records.back().first.key;
    const auto kept = std::make_shared<versioned::Page>(std::move(page));
    std::vector<Snapshot*> snapshots;
    for (auto& [name, snapshot] : kept->records) snapshots.push_back(&snapshot);
    connection_->ages.Fill(snapshots, [kept, on_page] { on_page(std::move(*kept)); });
  };
  connection_->calls.Ask(kRange, std::move(request), on_answer);
}

}  // namespace holdfast::etcd
