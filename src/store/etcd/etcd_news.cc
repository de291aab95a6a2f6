// SPDX-License-Identifier: Apache-2.0
//
// News, who listens to them, and signs of life. All of it stands under keys that each service, or
// daemon, has for itself.
#include <utility>

#include "absl/strings/str_cat.h"
#include "src/base/limits.h"
#include "src/store/etcd/etcd_service_impl.h"
#include "src/store/etcd/stored.h"
#include "src/store/etcd/verdict.h"

namespace holdfast::etcd {

using versioned::OnReply;
using versioned::Reply;

namespace {

constexpr int64_t kMostDaemons = 10'000;  // that are read
constexpr absl::Duration kBeatKept = absl::Seconds(30);

}  // namespace

void EtcdService::Publish(std::string news, OnReply on_reply) {
  if (!up_) return AnswerUnreachable(std::move(on_reply));
  connection_->changes->Publish(std::move(news), std::move(on_reply));
}

void EtcdService::Listen(OnReply on_reply) {
  if (!up_) return AnswerUnreachable(std::move(on_reply));
  if (news_watch_ != 0 && will_listen_.empty()) return SayThatItListens(std::move(on_reply));
  will_listen_.push_back(std::move(on_reply));
  if (news_watch_ != 0) return;
  const auto on_read = [this](const rpc::RangeResponse&) {
    if (will_listen_.empty()) return listener_->OnNewsMissed();
    for (OnReply& one : std::exchange(will_listen_, {})) SayThatItListens(std::move(one));
  };
  const auto on_event = [this](const rpc::Event& event) {
    if (event.type() != rpc::Event::PUT) return;
    Unpacked news = Unpack(event.kv());
    listener_->OnNews(std::move(news.value), news.revision);
  };
  const auto on_over = [this](const grpc::Status& why) {
    news_watch_ = 0;
    for (const OnReply& one : std::exchange(will_listen_, {})) one(Failed(why));
  };
  const std::string all = names_.AllNews();
  news_watch_ =
      connection_->watches->Add({.key = all, .end = BehindAll(all), .keys_only = true, .most = 1},
                                {on_read, on_event, on_over});
}

void EtcdService::SayThatItListens(OnReply on_reply) {
  Put(absl::StrCat(names_.AllListening(), id_), own_watches_, limits::kWatchSpan,
      [this, on_reply = std::move(on_reply)](const grpc::Status& status) {
        if (up_ && news_watch_ == 0) StopSayingSo();  // it has changed its mind meanwhile
        on_reply(status.ok() ? Reply() : Failed(status));
      });
}

void EtcdService::Unlisten() {
  if (!up_ || news_watch_ == 0) return;
  connection_->watches->Remove(std::exchange(news_watch_, 0));
  for (OnReply& one : std::exchange(will_listen_, {})) {
    Later([one = std::move(one)] { one(Reply()); });
  }
  StopSayingSo();
}

void EtcdService::StopSayingSo() {
  rpc::DeleteRangeRequest request;
  request.set_key(absl::StrCat(names_.AllListening(), id_));
  connection_->calls.Ask(kDelete, std::move(request),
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
  const auto on_over = [this](const grpc::Status& why) { Break(why); };
  const std::string all = names_.AllListening();
  connection_->watches->Add({.key = all, .end = BehindAll(all), .most = kMostDaemons},
                            {on_read, on_event, on_over});
}

void EtcdService::Beat(const std::string& daemon) {
  if (up_) Put(absl::StrCat(names_.AllAlive(), daemon), "", kBeatKept, nullptr);
}

void EtcdService::ReadBeats(
    std::function<void(std::vector<std::pair<std::string, int64_t>>)> on_beats) {
  if (!up_) {
    return Later([on_beats = std::move(on_beats)] { on_beats({}); });
  }
  const std::string all = names_.AllAlive();
  rpc::RangeRequest request;
  request.set_key(all);
  request.set_range_end(BehindAll(all));
  request.set_limit(kMostDaemons);
  request.set_keys_only(true);
  connection_->calls.Ask(kRange, std::move(request),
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
