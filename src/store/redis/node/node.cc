// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/node/node.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "src/store/redis/net/unreachable.h"
#include "src/store/redis/protocol/request_name.h"

namespace holdfast::redis {
namespace {

constexpr size_t kWorkOfForce = 64;  // see Batcher

StoreFailure Invalid(std::string why) { return {StoreFailureKind::kOther, false, std::move(why)}; }

}  // namespace

Connection::Options ConnectionOptions(const RedisStoreOptions& options, const RedisUrl& url) {
  Connection::Options out;
  out.url = url;
  out.reply_timeout = options.reply_timeout.value_or(ResponseTimeout(options.max_lease));
  out.random = options.random;
  out.log = LogOf(options, url);
  return out;
}

LogFunction LogOf(const RedisStoreOptions& options, const RedisUrl& url) {
  std::string prefix =
      absl::StrCat("redis store ", url.Describe(), options.daemon_id.empty() ? "" : " daemon ",
                   options.daemon_id, ": ");
  return [log = options.log, prefix = std::move(prefix)](LogLevel level, absl::string_view text) {
    if (log) log(level, absl::StrCat(prefix, text));
  };
}

Node::Node(const RedisStoreOptions& options, const Connection::Options& server, uv_loop_t* loop,
           Host* host)
    : host_(*host),
      max_lease_(options.max_lease),
      needs_wait_(options.acked_replicas > 0),
      description_(server.url.Describe()),
      log_(LogOf(options, server.url)),
      layout_(options.prefix, server.url.db, server.url.node),
      scripts_(options.max_lease, server.url.db, server.url.node, options.prefix.empty()),
      connection_(server, loop, *options.clock, this),
      handshake_(&connection_, &scripts_, ScriptSet::Scope::kAll, log_),
      server_clock_(*options.clock, options.max_lease, log_),
      pipeline_(&connection_, &scripts_, layout_, *options.clock, this),
      responder_(options.acked_replicas, &connection_, *options.clock, log_,
                 std::bind_front(&Node::OnInternalResult, this),
                 // From then on an operator may force-release one of this daemon's locks.
                 /*on_first_grant=*/[this] { subscriber_.SubscribeForced(); }),
      batcher_(&connection_, pipeline_, layout_,
               [this](std::unique_ptr<Command> command) { host_.Send(std::move(command)); }),
      heartbeat_([this] { WriteSoon(); }, &batcher_, loop, *options.clock),
      encoder_(scripts_, server_clock_, heartbeat_.daemon()),
      inspector_(&connection_, layout_, &batcher_, &responder_),
      publisher_(&connection_, layout_, scripts_, &batcher_, &responder_, *options.clock),
      feed_(
          &connection_, layout_, &batcher_, &inspector_, &responder_, loop, *options.clock,
          [this](const HeardNews& heard) { host_.OnWatchEvent(heard); },
          [this](const KeyName& name) { return host_.Serves(name); }),
      subscriber_(server, loop, *options.clock, layout_, log_, &feed_, &responder_),
      write_timer_(loop, [this] { Write(); }) {
  responder_.set_unreachable_reason(absl::StrCat("no connection to ", description_));
}

absl::Status Node::Start(StoreListener* listener) {
  responder_.set_listener(listener);
  return connection_.Start();
}

void Node::Stop() {
  responder_.set_listener(nullptr);
  up_ = false;
  write_timer_.Stop();
  heartbeat_.Stop();
  feed_.End();
  subscriber_.Stop();
  connection_.Stop();
  pipeline_.Reset();
  batcher_.Clear();
  queue_.clear();
}

// ---- The connection

void Node::OnConnected() {
  handshake_.Begin([this] {
    if (needs_wait_ || handshake_.server().repl_id.empty()) return TryWait();
    responder_.acknowledgements().OnServer(handshake_.server(), "");
    host_.Open([] {});
  });
}

void Node::TryWait() {
  connection_.Call({"WAIT", "0", "1"}, [this](const redisReply* reply) {
    if (reply == nullptr) return;
    if (IsTransientError(reply)) return connection_.Break(WhyUnfit("WAIT", TextOf(reply)));
    const std::string error(IsError(reply) ? TextOf(reply) : "");
    if (needs_wait_ && IsError(reply)) {
      return connection_.Break(
          absl::StrCat("the server refuses WAIT, which --replication=acked:N needs (async does "
                       "not, but allows split-brain): ",
                       error));
    }
    responder_.acknowledgements().OnServer(handshake_.server(), error);
    host_.Open([] {});
  });
}

void Node::Reidentify() {
  handshake_.Repeat([this] {
    host_.Open([this] {
      if (up_) pipeline_.Resume();
    });
  });
}

void Node::SetUp() {
  if (!std::exchange(up_, true)) {
    why_down_.clear();
    responder_.set_unreachable_reason(absl::StrCat("no connection to ", description_));
    connection_.Healthy();
    heartbeat_.set_up(true);
    subscriber_.set_sharded(scripts_.sharded());
    if (responder_.has_granted()) subscriber_.SubscribeForced();
    StoreEvent up{StoreEvent::Kind::kUp, {}, {}, description_};
    up.server_id = handshake_.server().run_id;
    responder_.Emit(std::move(up));
  }
  publisher_.ReportGaps();
}

void Node::OnDisconnected(const std::string& why) {
  const bool was_up = std::exchange(up_, false);
  const bool reported = !was_up && why == why_down_;
  why_down_ = why;
  responder_.set_unreachable_reason(why);
  heartbeat_.set_up(false);
  host_.OnDown();
  responder_.acknowledgements().Fail({StoreFailureKind::kUnreachable, true, why});
  pipeline_.Reset();
  encoder_.sessionless_records().Clear();
  subscriber_.Clear();
  feed_.OnDisconnected();
  publisher_.OnDisconnected();
  Flush();
  if (reported) return;
  log_(LogLevel::kWarn, absl::StrCat("down: ", why));
  responder_.Emit({StoreEvent::Kind::kDown, {}, {}, why});
}

void Node::RefuseUnconfirmed(const std::string& why) {
  responder_.acknowledgements().Fail({StoreFailureKind::kRefused, true, why});
}

// ---- Requests

void Node::Flush() {
  std::swap(queue_, flushing_);
  batcher_.BeginIteration(flushing_.size());
  for (StoreRequest& request : flushing_) {
    if (const auto* reclaimed = std::get_if<ReclaimedOp>(&request.op)) {
      host_.OnReclaimed(*reclaimed);
    } else if (!up_) {
      if (HasAnswer(request)) responder_.RespondUnreachable(request.id, false);
      if (std::holds_alternative<TellOp>(request.op)) publisher_.NoteUnpublished();
    } else if (std::string why = layout_.Refusal(NameOf(request));
               !why.empty() && !NameOf(request).ns.empty()) {
      if (HasAnswer(request)) responder_.Respond(request.id, Invalid(std::move(why)));
    } else if (batcher_.MustWait(request)) {
      batcher_.backlog().Add(std::move(request));
    } else {
      Dispatch(std::move(request));
    }
  }
  flushing_.clear();
  DrainBacklog();
  batcher_.EndIteration();
  Write();
}

void Node::Write() {
  if (!up_) return;
  responder_.acknowledgements().Ask();
  connection_.Flush();
  subscriber_.Flush();
}

void Node::DrainBacklog() {
  while (!batcher_.backlog().empty() && (!up_ || batcher_.HasRoom())) {
    for (StoreRequest& request : batcher_.backlog().Next()) {
      if (up_) {
        Dispatch(std::move(request));
      } else {
        responder_.RespondUnreachable(request.id, false);
      }
    }
  }
}

void Node::SendNow(std::vector<StoreRequest> requests) {
  if (!up_ || requests.empty()) return;
  for (StoreRequest& request : requests) Dispatch(std::move(request));
  batcher_.SendBatch();
  connection_.Flush();
}

void Node::Dispatch(StoreRequest&& request) {
  const uint64_t id = request.id;
  if (std::optional<Result> refusal = host_.Refusal(request)) {
    responder_.Respond(id, *std::move(refusal));
  } else if (std::holds_alternative<AcquireOp>(request.op)) {
    DispatchAcquire(std::move(request));
  } else if (IsApplied(request)) {
    auto* const release = std::get_if<ReleaseOp>(&request.op);
    if (release != nullptr && server_clock_.confirmed().is_infinite()) release->timed_out = false;
    batcher_.Add(Script::kApply, std::move(request));
  } else if (std::holds_alternative<RenewOp>(request.op)) {
    batcher_.Add(Script::kRenew, std::move(request));
  } else if (std::holds_alternative<ForceOp>(request.op)) {
    auto command = std::make_unique<Command>(Script::kForce);
    command->work = kWorkOfForce;
    command->requests.push_back(std::move(request));
    batcher_.Send(std::move(command));
  } else if (std::holds_alternative<InspectOp>(request.op)) {
    inspector_.Inspect(std::move(request));
  } else if (std::holds_alternative<ListOp>(request.op)) {
    inspector_.List(std::move(request));
  } else if (const auto* subscribe = std::get_if<SubscribeOp>(&request.op)) {
    subscriber_.Subscribe(id, subscribe->name, heartbeat_.daemon());
  } else if (const auto* unsubscribe = std::get_if<UnsubscribeOp>(&request.op)) {
    subscriber_.Unsubscribe(unsubscribe->name);
  } else if (const auto* watch = std::get_if<WatchOp>(&request.op)) {
    feed_.Begin(request);
    subscriber_.SubscribeWatch(id, *watch);
  } else if (const auto* unwatch = std::get_if<UnwatchOp>(&request.op)) {
    feed_.End(*unwatch);
    subscriber_.RetainWatches(feed_.watches());
  } else if (const auto* tell = std::get_if<TellOp>(&request.op)) {
    publisher_.Publish(tell->news, feed_.Covers(tell->news.name));
  }
}

void Node::DispatchAcquire(StoreRequest&& request) {
  const auto& op = std::get<AcquireOp>(request.op);
  if (!IsKnown(op.mode)) return responder_.Respond(request.id, Invalid("unknown lock mode"));
  if (op.lease > max_lease_) {
    return responder_.Respond(request.id, Invalid("the lease exceeds this store's maximum"));
  }
  if (const operation::Attempt* const attempt = op.attempt()) {
    // A quorum of other servers may have the grant published before this one has responded.
    if (attempt->silent) publisher_.NoteKey(op.hold.name, /*maybe_watched=*/true);
    heartbeat_.NoteDaemon(attempt->place.daemon);
    // A first attempt makes an entry only if it is refused (OnApplied).
    if (Dequeues(attempt->queue)) heartbeat_.NoteWaiter(layout_.SlotOf(op.hold.name));
  }
  batcher_.Add(Script::kApply, std::move(request));
}

void Node::EncodeWith(const std::string& marker, const KeyLayout& layout, const Command& command,
                      absl::string_view head, absl::string_view script, RespWriter* out) {
  // No lock depends on a queue heartbeat, so it needs no confirmation.
  if (command.script != Script::kInspect && command.script != Script::kBeat) {
    responder_.acknowledgements().NoteWrite();
  }
  encoder_.Encode(command, marker, layout, head, script, out);
}

}  // namespace holdfast::redis
