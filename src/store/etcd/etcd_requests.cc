// SPDX-License-Identifier: Apache-2.0
//
// The store's requests: records, watch events and heartbeats. stored.h lists their etcd keys.
#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "src/base/limits.h"
#include "src/store/etcd/etcd_service_impl.h"
#include "src/store/etcd/stored.h"
#include "src/store/etcd/verdict.h"

namespace holdfast::etcd {
namespace {

constexpr int64_t kMaxDaemons = 10'000;  // in one read
constexpr absl::Duration kHeartbeatKept = absl::Seconds(30);

}  // namespace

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
  if (!up_) return FailUnreachable(std::move(on_reply));
  // The age costs a round trip after a conflict.
  if (!change.renews() || !connection_->calls.slow()) on_reply = WithAge(std::move(on_reply));
  connection_->changes->Commit(std::move(change), std::move(on_reply));
}

void EtcdService::Read(const KeyName& name, OnReply on_reply) {
  if (!up_) return FailUnreachable(std::move(on_reply));
  rpc::RangeRequest request;
  request.set_key(names_.Record(name));
  connection_->calls.Invoke(
      kRange, std::move(request),
      [this, on_reply = WithAge(std::move(on_reply))](const grpc::Status& status,
                                                      rpc::RangeResponse& response) {
        if (!status.ok()) return on_reply(Failed(status));
        for (const rpc::KeyValue& record : response.kvs()) {
          newest_read_ = std::max(newest_read_, record.mod_revision());
        }
        on_reply({.now = SnapshotOf(response.kvs(), response.header().revision())});
      });
}

void EtcdService::Watch(const KeyName& name, OnReply on_reply) {
  if (!up_) return FailUnreachable(std::move(on_reply));
  Unwatch(name);
  // Null once it has been called.
  const auto pending = std::make_shared<OnReply>(std::move(on_reply));
  const auto on_read = [this, name, pending](const rpc::RangeResponse& response) {
    Snapshot now = SnapshotOf(response.kvs(), response.header().revision());
    if (*pending == nullptr) return listener_->OnRecordChanged(name, std::move(now));
    std::exchange(*pending, nullptr)({.now = std::move(now)});
  };
  const auto on_event = [this, name](const rpc::Event& event) {
    listener_->OnRecordChanged(name, SnapshotOf(event));
  };
  const auto on_end = [this, name, pending](const grpc::Status& why) {
    watched_.erase(name);
    if (*pending != nullptr) std::exchange(*pending, nullptr)(Failed(why));
  };
  watched_[name] = {
      connection_->watches->Add({.key = names_.Record(name)}, {on_read, on_event, on_end}),
      pending};
}

void EtcdService::Unwatch(const KeyName& name) {
  const auto it = watched_.find(name);
  if (it == watched_.end()) return;
  const Watched watched = std::move(it->second);
  watched_.erase(it);
  // There is no connection if this is called from the callback of a request that has just failed.
  if (connection_ != nullptr) connection_->watches->Remove(watched.number);
  if (*watched.pending != nullptr) Read(name, std::exchange(*watched.pending, nullptr));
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
                       size_t limit, const std::function<void(versioned::Page)>& on_page) {
  const std::string all = names_.Records(ns);
  rpc::RangeRequest request;
  // The cursor is the last key of the previous page. Appending a zero byte gives the next possible
  // key.
  request.set_key(cursor.empty() ? all + prefix : all + cursor + '\0');
  request.set_range_end(PrefixEnd(all + prefix));
  request.set_limit(static_cast<int64_t>(limit));
  const auto on_response = [=, this, skip = all.size()](const grpc::Status& status,
                                                        const rpc::RangeResponse& response) {
    // Most records are small, but a response has a size limit (etcd_channel.cc).
    if (status.error_code() == grpc::StatusCode::RESOURCE_EXHAUSTED && limit > 1) {
      return List(ns, prefix, cursor, (limit + 7) / 8, on_page);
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
  connection_->calls.Invoke(kRange, std::move(request), on_response);
}

void EtcdService::Publish(std::string news, OnReply on_reply) {
  if (!up_) return FailUnreachable(std::move(on_reply));
  connection_->changes->Publish(std::move(news), std::move(on_reply));
}

void EtcdService::Listen(OnReply on_reply) {
  if (!up_) return FailUnreachable(std::move(on_reply));
  if (event_watch_ != 0 && pending_listens_.empty()) return RegisterListener(std::move(on_reply));
  pending_listens_.push_back(std::move(on_reply));
  if (event_watch_ != 0) return;
  const auto on_read = [this](const rpc::RangeResponse&) {
    if (pending_listens_.empty()) return listener_->OnNewsMissed();
    for (OnReply& one : std::exchange(pending_listens_, {})) RegisterListener(std::move(one));
  };
  const auto on_event = [this](const rpc::Event& event) {
    if (event.type() != rpc::Event::PUT) return;
    Unpacked news = Unpack(event.kv());
    listener_->OnNews(std::move(news.value), news.revision);
  };
  const auto on_end = [this](const grpc::Status& why) {
    event_watch_ = 0;
    for (const OnReply& one : std::exchange(pending_listens_, {})) one(Failed(why));
  };
  const std::string all = names_.EventPrefix();
  event_watch_ =
      connection_->watches->Add({.key = all, .end = PrefixEnd(all), .keys_only = true, .limit = 1},
                                {on_read, on_event, on_end});
}

void EtcdService::RegisterListener(OnReply on_reply) {
  Put(absl::StrCat(names_.ListenerPrefix(), id_), own_watches_, limits::kWatchSpan,
      [this, on_reply = std::move(on_reply)](const grpc::Status& status) {
        if (up_ && event_watch_ == 0) UnregisterListener();  // Unlisten() was called meanwhile
        on_reply(status.ok() ? Reply() : Failed(status));
      });
}

void EtcdService::Unlisten() {
  if (!up_ || event_watch_ == 0) return;
  connection_->watches->Remove(std::exchange(event_watch_, 0));
  for (OnReply& one : std::exchange(pending_listens_, {})) {
    Later([one = std::move(one)] { one(Reply()); });
  }
  UnregisterListener();
}

void EtcdService::UnregisterListener() {
  rpc::DeleteRangeRequest request;
  request.set_key(absl::StrCat(names_.ListenerPrefix(), id_));
  connection_->calls.Invoke(kDelete, std::move(request),
                            [](const grpc::Status&, rpc::DeleteRangeResponse&) {});
}

void EtcdService::WatchAudience() {
  const auto on_read = [this](const rpc::RangeResponse& response) {
    listening_ = {};
    for (const rpc::KeyValue& one : response.kvs()) listening_.Set(one.key(), one.value());
    if (response.more()) listening_.Set("unread", "");
    if (!up_) Up();
    listener_->OnAudience(!listening_.empty());
  };
  const auto on_event = [this](const rpc::Event& event) {
    const bool before = !listening_.empty();
    if (event.type() == rpc::Event::PUT) {
      listening_.Set(event.kv().key(), event.kv().value());
    } else {
      listening_.Remove(event.kv().key());
    }
    if (before != !listening_.empty()) listener_->OnAudience(!before);
  };
  const auto on_end = [this](const grpc::Status& why) { Break(why); };
  const std::string all = names_.ListenerPrefix();
  connection_->watches->Add({.key = all, .end = PrefixEnd(all), .limit = kMaxDaemons},
                            {on_read, on_event, on_end});
}

void EtcdService::Beat(const std::string& daemon) {
  if (up_) Put(absl::StrCat(names_.HeartbeatPrefix(), daemon), "", kHeartbeatKept, nullptr);
}

void EtcdService::ReadBeats(
    std::function<void(std::vector<std::pair<std::string, int64_t>>)> on_beats) {
  if (!up_) {
    return Later([on_beats = std::move(on_beats)] { on_beats({}); });
  }
  const std::string all = names_.HeartbeatPrefix();
  rpc::RangeRequest request;
  request.set_key(all);
  request.set_range_end(PrefixEnd(all));
  request.set_limit(kMaxDaemons);
  request.set_keys_only(true);
  connection_->calls.Invoke(kRange, std::move(request),
                            [skip = all.size(), on_beats = std::move(on_beats)](
                                const grpc::Status& status, rpc::RangeResponse& response) {
                              std::vector<std::pair<std::string, int64_t>> beats;
                              if (!status.ok()) return on_beats(std::move(beats));
                              for (const rpc::KeyValue& one : response.kvs()) {
                                beats.emplace_back(one.key().substr(skip), one.mod_revision());
                              }
                              on_beats(std::move(beats));
                            });
}

}  // namespace holdfast::etcd
