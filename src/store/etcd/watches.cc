// SPDX-License-Identifier: Apache-2.0
#include "src/store/etcd/watches.h"

#include <grpcpp/client_context.h>
#include <grpcpp/support/async_stream.h>

#include <algorithm>
#include <deque>
#include <functional>
#include <memory>
#include <utility>

#include "src/store/etcd/calls.h"
#include "src/store/etcd/verdict.h"

namespace holdfast::etcd {
namespace {

constexpr int kMaxWatchLogins = 2;  // for one watch

}  // namespace

// One stream of etcd's Watch service. Requests and responses each keep their order.
class WatchStream final : public Completions::Task {
 public:
  struct Listener {
    std::function<void(const rpc::WatchResponse&)> on_response;
    std::function<void(const grpc::Status&)> on_end;  // no callback follows
  };

  struct Closer {
    void operator()(WatchStream* stream) const { stream->Close(); }
  };
  using Ptr = std::unique_ptr<WatchStream, Closer>;

  // No callback comes after the result is destroyed.
  static Ptr Open(const Calls& calls, Completions* completions, Listener listener);

  void Send(rpc::WatchRequest request);

 private:
  using Step = void (WatchStream::*)(bool ok);
  struct Operation final : Completions::Operation {
    void OnDone(bool ok) override { stream->OnDone(step, ok); }
    WatchStream* stream = nullptr;
    Step step = nullptr;
  };

  explicit WatchStream(Completions* completions, Listener listener)
      : completions_(completions), listener_(std::move(listener)) {}
  void Cancel() override { context_.TryCancel(); }
  void Close();

  void* Begin(Operation* operation, Step step);
  void OnDone(Step step, bool ok);
  void OnStarted(bool ok);
  void OnWritten(bool ok);
  void OnRead(bool ok);
  void OnFinished(bool ok);
  void Write();

  Completions* const completions_;
  Listener listener_;
  bool closed_ = false;
  int in_flight_ = 0;
  grpc::ClientContext context_;
  std::unique_ptr<grpc::ClientAsyncReaderWriter<rpc::WatchRequest, rpc::WatchResponse>> stream_;
  std::deque<rpc::WatchRequest> unsent_;  // the first is being written
  bool writable_ = false;
  rpc::WatchResponse response_;
  grpc::Status status_;
  Operation started_, written_, read_, finished_;
};

WatchStream::Ptr WatchStream::Open(const Calls& calls, Completions* completions,
                                   Listener listener) {
  auto* const stream = new WatchStream(completions, std::move(listener));
  completions->Keep(std::unique_ptr<Completions::Task>(stream));
  calls.AddTokenTo(&stream->context_);
  // A member that has lost its leader would be silent.
  stream->context_.AddMetadata("hasleader", "true");
  stream->stream_ =
      grpc::TemplatedGenericStub<rpc::WatchRequest, rpc::WatchResponse>(calls.channel())
          .PrepareCall(&stream->context_, "/etcdserverpb.Watch/Watch", completions->queue());
  stream->stream_->StartCall(stream->Begin(&stream->started_, &WatchStream::OnStarted));
  return Ptr(stream);
}

void* WatchStream::Begin(Operation* operation, Step step) {
  ++in_flight_;
  operation->stream = this;
  operation->step = step;
  return completions_->Begin(operation);
}

void WatchStream::OnDone(Step step, bool ok) {
  if (!closed_) (this->*step)(ok);
  // It is counted until here, so that a Close() within the step does not drop the stream.
  if (--in_flight_ == 0 && closed_) completions_->Drop(this);
}

void WatchStream::Close() {
  closed_ = true;
  context_.TryCancel();
  if (in_flight_ == 0) completions_->Drop(this);
}

void WatchStream::OnStarted(bool ok) {
  if (!ok) return stream_->Finish(&status_, Begin(&finished_, &WatchStream::OnFinished));
  writable_ = true;
  stream_->Read(&response_, Begin(&read_, &WatchStream::OnRead));
  Write();
}

void WatchStream::Send(rpc::WatchRequest request) {
  unsent_.push_back(std::move(request));
  Write();
}

void WatchStream::Write() {
  if (!writable_ || unsent_.empty()) return;
  writable_ = false;
  stream_->Write(unsent_.front(), Begin(&written_, &WatchStream::OnWritten));
}

void WatchStream::OnWritten(bool ok) {
  if (!ok) return;  // the pending read fails too, and reports why
  unsent_.pop_front();
  writable_ = true;
  Write();
}

void WatchStream::OnRead(bool ok) {
  if (!ok) return stream_->Finish(&status_, Begin(&finished_, &WatchStream::OnFinished));
  listener_.on_response(response_);
  if (closed_) return;
  response_.Clear();
  stream_->Read(&response_, Begin(&read_, &WatchStream::OnRead));
}

void WatchStream::OnFinished(bool /*ok*/) { listener_.on_end(status_); }

// etcd checks the login token when a watch is created, and a stream keeps its first token. So each
// new token gets a new stream, and an old stream is closed with its last watch.
//
// etcd's grpc-proxy numbers watches itself, from 0, and confirms them in any order. So watches are
// created one at a time, unless the first confirmation has the id that was requested.
struct Watches::Lane {
  void Cancel(int64_t server_id) const {
    rpc::WatchRequest request;
    request.mutable_cancel_request()->set_watch_id(server_id);
    stream->Send(std::move(request));
  }

  WatchStream::Ptr stream;
  std::optional<bool> keeps_ids;
  std::deque<int64_t> unsent;                       // watch ids
  std::deque<int64_t> beginning;                    // sent and unconfirmed
  absl::flat_hash_map<int64_t, int64_t> confirmed;  // watch ids, by the server's ids
};

Watches::Watches(Calls* calls, Completions* completions, Calls::OnBroken on_broken)
    : calls_(calls), completions_(completions), on_broken_(std::move(on_broken)) {
  OpenLane();
}

void Watches::OpenLane() {
  lane_ = std::make_shared<Lane>();
  // The lane owns the stream, so no callback outlives the lane.
  lane_->stream = WatchStream::Open(
      *calls_, completions_,
      {.on_response = [this, lane = lane_.get()](
                          const rpc::WatchResponse& response) { OnResponse(*lane, response); },
       .on_end = on_broken_});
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
  if (watch->server_id.has_value()) watch->lane->Cancel(*watch->server_id);
  Leave(watch);
}

void Watches::Begin(const WatchPtr& watch) {
  watch->id = ++last_id_;
  watch->begun = 0;
  watch->delivered = false;
  watch->early.clear();
  watch->lane = lane_;
  by_id_[watch->id] = watch;
  lane_->unsent.push_back(watch->id);
  SendCreations(*lane_);
}

void Watches::SendCreations(Lane& lane) {
  while (!lane.unsent.empty() && (lane.beginning.empty() || lane.keeps_ids.value_or(false))) {
    const WatchPtr watch = Find(lane.unsent.front());
    lane.unsent.pop_front();
    if (watch == nullptr) continue;
    lane.beginning.push_back(watch->id);
    // No start revision is set. Any write to another key would put it in the past, and etcd would
    // then deliver the first changes up to 100 ms late.
    rpc::WatchRequest request;
    rpc::WatchCreateRequest& create = *request.mutable_create_request();
    create.set_key(watch->target.key);
    create.set_range_end(watch->target.end);
    create.set_watch_id(watch->id);
    lane.stream->Send(std::move(request));
    Read(watch);
  }
}

void Watches::Leave(const WatchPtr& watch) {
  by_id_.erase(watch->id);
  if (watch->server_id.has_value()) watch->lane->confirmed.erase(*watch->server_id);
  watch->server_id.reset();
  std::shared_ptr<Lane> lane = std::exchange(watch->lane, nullptr);
  // The lane may be on the call stack, so it is destroyed later.
  if (lane.use_count() == 1) completions_->Post([lane] {});
}

Watches::WatchPtr Watches::Find(int64_t id) const {
  const auto it = by_id_.find(id);
  return it == by_id_.end() ? nullptr : it->second;
}

void Watches::OnResponse(Lane& lane, const rpc::WatchResponse& response) {
  if (response.created()) return OnBegun(lane, response);
  const auto confirmed = lane.confirmed.find(response.watch_id());
  if (confirmed == lane.confirmed.end()) return;
  const int64_t id = confirmed->second;
  const WatchPtr watch = Find(id);
  if (watch == nullptr) return;
  if (response.canceled()) {
    // etcd has compacted changes that this watch had not seen.
    Leave(watch);
    return Begin(watch);
  }
  for (const rpc::Event& event : response.events()) {
    if (Find(id) == nullptr) return;
    OnEvent(*watch, event);
  }
}

void Watches::OnBegun(Lane& lane, const rpc::WatchResponse& response) {
  if (lane.beginning.empty()) return;
  const int64_t server_id = response.watch_id();
  auto asked = lane.beginning.begin();
  bool accepted = !response.canceled();
  if (accepted && !lane.keeps_ids.has_value()) lane.keeps_ids = server_id == *asked;
  if (accepted && lane.keeps_ids.value_or(false)) {
    // A refusal has no id. If one has overtaken this response, it was meant for another watch.
    const auto same = std::ranges::find(lane.beginning, server_id);
    accepted = same != lane.beginning.end();
    if (accepted) asked = same;
  }
  const WatchPtr watch = Find(*asked);
  lane.beginning.erase(asked);
  if (!response.canceled() && (!accepted || watch == nullptr)) lane.Cancel(server_id);
  SendCreations(lane);
  if (watch == nullptr) return;
  if (accepted) {
    watch->server_id = server_id;
    lane.confirmed[server_id] = watch->id;
    watch->begun = response.header().revision();
    return DeliverRead(watch);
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
  if (by_number_.contains(watch->number)) watch->listener.on_end(why);
  Remove(watch->number);
}

void Watches::Read(const WatchPtr& watch) {
  watch->read.reset();
  rpc::RangeRequest request;
  request.set_key(watch->target.key);
  request.set_range_end(watch->target.end);
  request.set_keys_only(watch->target.keys_only);
  request.set_limit(watch->target.limit);
  calls_->Invoke(kRange, std::move(request),
                 [this, id = watch->id](const grpc::Status& status, rpc::RangeResponse& response) {
                   const WatchPtr asked = Find(id);
                   if (asked == nullptr) return;
                   if (!status.ok()) return OnRefused(asked, status);
                   asked->read = std::move(response);
                   DeliverRead(asked);
                 });
}

void Watches::DeliverRead(const WatchPtr& watch) {
  if (watch->begun == 0 || !watch->read.has_value()) return;
  if (watch->read->header().revision() < watch->begun) return Read(watch);
  watch->delivered = true;
  watch->listener.on_read(*watch->read);
  watch->read->clear_kvs();
  const int64_t id = watch->id;
  for (const rpc::Event& event : std::exchange(watch->early, {})) {
    if (Find(id) == nullptr) return;
    OnEvent(*watch, event);
  }
}

void Watches::OnEvent(Watch& watch, const rpc::Event& event) {
  if (!watch.delivered) {
    watch.early.push_back(event);
  } else if (event.kv().mod_revision() > watch.read->header().revision()) {
    watch.listener.on_event(event);
  }
}

void Watches::Fail(const grpc::Status& why) {
  lane_->stream.reset();
  for (const auto& [id, watch] : std::exchange(by_id_, {})) watch->lane->stream.reset();
  for (const auto& [number, watch] : std::exchange(by_number_, {})) watch->listener.on_end(why);
}

}  // namespace holdfast::etcd
