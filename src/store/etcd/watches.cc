// SPDX-License-Identifier: Apache-2.0
#include "src/store/etcd/watches.h"

#include <utility>

#include "src/store/etcd/verdict.h"

namespace holdfast::etcd {
namespace {

constexpr int kMaxWatchLogins = 2;  // for one watch

}  // namespace

Watches::Watches(Calls* calls, Completions* completions, Calls::OnBroken on_broken)
    : calls_(calls), completions_(completions), on_broken_(std::move(on_broken)) {
  OpenLane();
}

void Watches::OpenLane() {
  lane_ = std::make_shared<Lane>();
  // The stream is the lane's own, and is silent after its end.
  lane_->stream = WatchStream::Open(
      *calls_, completions_,
      {.on_response = [this, lane = lane_.get()](
                          const rpc::WatchResponse& response) { OnResponse(*lane, response); },
       .on_over = on_broken_});
}

int64_t Watches::Add(Target target, Listener listener) {
  auto watch = std::make_shared<Watch>();
  watch->number = ++last_number_;
  watch->target = std::move(target);
  watch->listener = std::move(listener);
  by_number_[watch->number] = watch;
  Begin(watch);
  return watch->number;
}

void Watches::Remove(int64_t number) {
  const auto it = by_number_.find(number);
  if (it == by_number_.end()) return;
  const WatchPtr watch = it->second;
  by_number_.erase(it);
  if (watch->lane == nullptr) return;  // waits for a token
  rpc::WatchRequest request;
  request.mutable_cancel_request()->set_watch_id(watch->id);
  watch->lane->stream->Send(std::move(request));
  Leave(watch);
}

void Watches::Begin(const WatchPtr& watch) {
  watch->id = ++last_id_;
  watch->begun = 0;
  watch->told = false;
  watch->early.clear();
  watch->lane = lane_;
  by_id_[watch->id] = watch;
  lane_->beginning.push_back(watch->id);
  // From now on. With a revision of the past, which any other key's write makes of it, etcd would
  // tell the first changes up to 100 ms late.
  rpc::WatchRequest request;
  rpc::WatchCreateRequest& create = *request.mutable_create_request();
  create.set_key(watch->target.key);
  create.set_range_end(watch->target.end);
  create.set_watch_id(watch->id);
  lane_->stream->Send(std::move(request));
  Read(watch);
}

void Watches::Leave(const WatchPtr& watch) {
  by_id_.erase(watch->id);
  std::shared_ptr<Lane> lane = std::exchange(watch->lane, nullptr);
  // It may be what called, so it goes after the turn.
  if (lane.use_count() == 1) completions_->Post([lane] {});
}

Watches::WatchPtr Watches::Find(int64_t id) const {
  const auto it = by_id_.find(id);
  return it == by_id_.end() ? nullptr : it->second;
}

void Watches::OnResponse(Lane& lane, const rpc::WatchResponse& response) {
  if (response.created()) return OnBegun(lane, response);
  const WatchPtr watch = Find(response.watch_id());
  if (watch == nullptr) return;
  if (response.canceled()) {
    // It was so far behind that etcd has forgotten what it has not told.
    Leave(watch);
    return Begin(watch);
  }
  for (const rpc::Event& event : response.events()) {
    if (Find(response.watch_id()) == nullptr) return;
    OnEvent(*watch, event);
  }
}

void Watches::OnBegun(Lane& lane, const rpc::WatchResponse& response) {
  if (lane.beginning.empty()) return;
  const WatchPtr watch = Find(lane.beginning.front());
  lane.beginning.pop_front();
  if (watch == nullptr) return;
  if (!response.canceled()) {
    watch->begun = response.header().revision();
    return TellRead(watch);
  }
  Leave(watch);
  const grpc::Status why(grpc::StatusCode::PERMISSION_DENIED, response.cancel_reason());
  // Some versions report a missing or expired token on a watch as "permission denied".
  const bool again = calls_->has_login() && watch->refused_tokens++ < kMaxWatchLogins;
  if (!again) return OnRefused(watch, why);
  const auto begin = [this, watch, refused = &lane] {
    if (lane_.get() == refused) OpenLane();
    if (by_number_.contains(watch->number)) Begin(watch);
  };
  if (lane_.get() == &lane) return calls_->RenewToken(begin);
  begin();
}

void Watches::OnRefused(const WatchPtr& watch, const grpc::Status& why) {
  if (by_number_.contains(watch->number)) watch->listener.on_over(why);
  Remove(watch->number);
}

void Watches::Read(const WatchPtr& watch) {
  watch->read.reset();
  rpc::RangeRequest request;
  request.set_key(watch->target.key);
  request.set_range_end(watch->target.end);
  request.set_keys_only(watch->target.keys_only);
  request.set_limit(watch->target.most);
  calls_->Ask(kRange, std::move(request),
              [this, id = watch->id](const grpc::Status& status, rpc::RangeResponse& response) {
                const WatchPtr asked = Find(id);
                if (asked == nullptr) return;
                if (!status.ok()) return OnRefused(asked, status);
                asked->read = std::move(response);
                TellRead(asked);
              });
}

void Watches::TellRead(const WatchPtr& watch) {
  if (watch->begun == 0 || !watch->read.has_value()) return;
  if (watch->read->header().revision() < watch->begun) return Read(watch);
  watch->told = true;
  watch->listener.on_read(*watch->read);
  watch->read->clear_kvs();
  const int64_t id = watch->id;
  for (const rpc::Event& event : std::exchange(watch->early, {})) {
    if (Find(id) == nullptr) return;
    OnEvent(*watch, event);
  }
}

void Watches::OnEvent(Watch& watch, const rpc::Event& event) {
  if (!watch.told) {
    watch.early.push_back(event);
  } else if (event.kv().mod_revision() > watch.read->header().revision()) {
    watch.listener.on_event(event);
  }
}

void Watches::Fail(const grpc::Status& why) {
  lane_->stream.reset();
  for (const auto& [id, watch] : std::exchange(by_id_, {})) watch->lane->stream.reset();
  for (const auto& [number, watch] : std::exchange(by_number_, {})) watch->listener.on_over(why);
}

}  // namespace holdfast::etcd
