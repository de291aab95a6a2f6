// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/fleet/node.h"
#include "absl/strings/str_format.h"

namespace holdfast::sim::fleet {

void Stream::Open(engine::OpenSession open, std::vector<engine::Command> commands) {
  opening_ = true;
  unconfirmed_ = open.resume;
  early_commands_ = std::move(commands);
  Send(std::move(open));
}

void Stream::Send(engine::Command command) {
  up_.Send([this, command = std::move(command)]() mutable {
    node_.process_.Run([this, command = std::move(command)]() mutable {
      if (ended_) return;
      const BootTime now = node_.process_.Now();
      if (opening_) {
        open_received_ = now;
      } else if (std::exchange(unconfirmed_, false)) {
        Handle(engine::ConfirmResume{channel_}, now);
      }
      Handle(std::move(command), now);
    });
  });
}

void Stream::Close(engine::StreamEnd how) {
  up_.Send([this, how] {
    node_.process_.Run([this, how] {
      if (!std::exchange(ended_, true)) Handle(engine::ChannelClosed{channel_, how}, {});
    });
  });
}

void Stream::Handle(engine::Command command, BootTime received) {
  std::visit(
      [&](auto& body) {
        if constexpr (requires { body.head; }) {
          body.head.reply_to.channel = channel_;
          body.head.received = received;
          body.head.principal = "fleet";
          body.head.credential = "token";
        }
      },
      command);
  node_.engine_.Handle(std::move(command), node_.process_.Now());
}

void Stream::Deliver(engine::Event event) {
  if (ended_) return;
  ended_ = std::holds_alternative<engine::EndStream>(event.body);
  const bool opens = std::holds_alternative<engine::SessionOpened>(event.body);
  if (opening_ && !opens && !ended_) return early_events_.push_back(std::move(event));
  Write(std::move(event));
  if (!opens) return;
  opening_ = false;
  for (engine::Event& early : early_events_) Write(std::move(early));
  for (engine::Command& command : early_commands_) Handle(std::move(command), open_received_);
  Handle(engine::Resumed{channel_}, {});
}

void Stream::Write(engine::Event event) {
  down_.Send([this, event = std::move(event)] { on_event_(event); });
}

Node::Node(World* world, Backend* backend, Checker* checker, const engine::EngineOptions& options,
           size_t number)
    : world_(world),
      checker_(*checker),
      name_(absl::StrFormat("node%03d.", number)),
      process_(world, [this] { Iterate(); }),
      ids_(name_),
      engine_(options, &ids_),
      store_(backend->Connect(&process_)),
      alarm_(process_.Alarms()([] {})) {
  if (const absl::Status started = store_->Start(this); !started.ok())
    checker_.Fail(started.ToString());
}

Stream* Node::Connect(Stream::OnEvent on_event) {
  return &streams_.emplace_back(world_, this, streams_.size() + 1, std::move(on_event));
}

void Node::Kill() {
  world_->Note(name_, " exits");
  process_.Kill();
  for (Stream& stream : streams_)
    stream.Deliver({0, engine::EndStream{absl::UnavailableError("connection lost")}});
}

void Node::Drain() {
  world_->Note(name_, " drains");
  draining_ = true;
  process_.Run([this] {
    engine_.Handle(engine::Drain{process_.Now(), absl::Seconds(1)}, process_.Now());
  });
}

void Node::SetPolicy(std::shared_ptr<const engine::AccessPolicy> policy) {
  process_.Run([this, policy = std::move(policy)] {
    engine_.Handle(engine::SetPolicy{policy}, process_.Now());
  });
}

void Node::CheckIdle() {
  const engine::EngineStatus status = engine_.status();
  if (process_.alive() && status.sessions + status.holds + status.waiters > 0) {
    checker_.Fail(name_ + " still has sessions, holds or waiters");
  }
}

void Node::CheckEnded(const SharedText& session_id) {
  if (checker_.strict() && process_.alive() && engine_.FindSession(session_id).has_value()) {
    checker_.Fail(absl::StrCat(session_id, " has outlived its process"));
  }
}

void Node::CheckReleased(const SharedText& hold_id) {
  if (checker_.strict() && !released_.contains(hold_id)) {
    checker_.Fail(absl::StrCat(hold_id, " has outlived its process"));
  }
}

void Node::OnStoreReply(StoreReply reply) {
  if (const auto request = holds_of_requests_.extract(reply.id)) {
    absl::Duration lease;
    if (const auto* renewed = std::get_if<Renewed>(&reply.result)) lease = renewed->lease_remaining;
    if (const auto* granted = std::get_if<Granted>(&reply.result)) lease = granted->lease_remaining;
    if (std::holds_alternative<Renewed>(reply.result)) checker_.OnRenewed(request.mapped(), lease);
    world_->Note("  ", name_, " result ", reply.result.index(), " for ", request.mapped(), ", ms ",
                 absl::ToInt64Milliseconds(lease));
  }
  engine_.OnStoreReply(std::move(reply), process_.Now());
}

void Node::OnStoreEvent(StoreEvent event) {
  // With three keys, only a tiny window is ever full.
  if (event.kind == StoreEvent::Kind::kUp)
    event.window = static_cast<size_t>(world_->Between(0, 2));
  engine_.OnStoreEvent(event, process_.Now());
}

void Node::Submit(StoreRequest request) {
  std::visit(
      [&](const auto& op) {
        if constexpr (requires { op.hold; }) {
          holds_of_requests_[request.id] = op.hold.hold_id;
          world_->Note("  ", name_, " op ", request.op.index(), " on ", op.hold.name.key, " ",
                       op.hold.hold_id, " of ", op.hold.owner, ", epoch ", op.hold.epoch);
        }
      },
      request.op);
  if (const auto* release = std::get_if<ReleaseOp>(&request.op))
    released_.insert(release->hold.hold_id);
  store_->Submit(std::move(request));
}

void Node::Iterate() {
  engine_.Advance(process_.Now());
  store_->Flush();
  for (engine::Output out = engine_.TakeOutput(); !out.empty(); out = engine_.TakeOutput()) {
    for (StoreRequest& request : out.requests) Submit(std::move(request));
    for (engine::Event& event : out.events) {
      if (std::holds_alternative<engine::DrainDone>(event.body)) {
        world_->After(world_->Millis(0, 3000), [this] { Kill(); });
      } else {
        Stream& stream = streams_.at(event.channel - 1);
        stream.Deliver(std::move(event));
      }
    }
    store_->Flush();
  }
  // The full check costs more than the iteration itself.
  if (world_->steps() % 8 == 0) {
    if (const auto wrong = engine_.FindInconsistency()) checker_.Fail(name_ + " " + *wrong);
  }
  if (!engine_.NextDeadline().is_infinite()) alarm_->Set(engine_.NextDeadline() - process_.Now());
}

Node& AnyServing(World* world, const Nodes& nodes) {
  std::vector<Node*> serving;
  for (const auto& node : nodes) {
    if (node->serving()) serving.push_back(node.get());
  }
  return *world->OneOf(serving);
}

}  // namespace holdfast::sim::fleet
