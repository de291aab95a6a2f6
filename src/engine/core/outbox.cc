// SPDX-License-Identifier: Apache-2.0
#include "src/engine/core/outbox.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "src/base/limits.h"
#include "src/base/status.h"
#include "src/engine/records/hold.h"

namespace holdfast::engine {

AcquireOp ReadHoldOp(HoldRef hold) {
  AcquireOp op;
  op.hold = std::move(hold);
  op.operation = operation::Replay{};
  op.lease = limits::kDefaultLease;
  return op;
}

engine::Reply& Outbox::NewReply(ReplyTo to) {
  engine::Reply* reply = nullptr;
  if (to.channel == kSetChannel) {
    reply = &agenda_.set_responses().emplace_back();
  } else {
    Event& event = out_.events.emplace_back();
    event.channel = to.channel;
    reply = &std::get<engine::Reply>(event.body);  // a new Event holds a Reply
  }
  reply->request_id = to.request_id;
  return *reply;
}

void Outbox::RefuseAcquire(const SharedText& ns, ReplyTo to, const absl::Status& why) {
  if (!IsSetChannel(to.channel)) env_.telemetry.CountRefusal(ns, why, env_.now, env_.now);
  Reply(to, why);
}

void Outbox::NoteNotified(Hold& hold, uint64_t channel) {
  hold.notified_channel = std::max(hold.notified_channel, channel);
  // A grant for an earlier stream never arrives.
  if (channel >= hold.session->channel()) ++hold.client_count;
}

bool Outbox::Join(Callers* callers, const Caller& caller) {
  if (callers->size() < limits::kMaxCopies) {
    callers->push_back(caller);
    return true;
  }
  Reply(caller.to,
        Fail(Reason::kLimitReached, "command_id",
             absl::StrCat(limits::kMaxCopies,
                          " copies of this command are already waiting for its response")));
  return false;
}

StoreRequest& Outbox::NewRequest() {
  StoreRequest& request = out_.requests.emplace_back();
  request.id = ++last_request_;
  return request;
}

StoreRequest& Outbox::NewKeyRequest(Key& key) {
  StoreRequest& request = NewRequest();
  key_requests_.Add(request.id, &key);
  if (env_.store_partly_stalled) has_stall_backlog_ = true;
  return request;
}

void Outbox::Post(decltype(StoreRequest::op) op) {
  out_.requests.push_back(StoreRequest{++last_request_, std::move(op)});
}

Key* Outbox::TakeKeyRequest(uint64_t request) {
  Key* const key = key_requests_.Take(request);
  if (key_requests_.size() < env_.store_window) has_stall_backlog_ = false;
  return key;
}

std::optional<InFlight> Outbox::TakeInFlight(uint64_t request) {
  const auto found = in_flight_.find(request);
  if (found == in_flight_.end()) return std::nullopt;
  std::optional<InFlight> taken = std::move(found->second);
  in_flight_.erase(found);
  return taken;
}

Callers* Outbox::CallersOfRenewal(uint64_t request) {
  return &std::get<ForClientRenewal>(in_flight_.at(request).purpose).callers;
}

void Outbox::TakeOutput(Output* out) {
  out->requests.clear();
  out->events.clear();
  std::swap(*out, out_);
}

}  // namespace holdfast::engine
