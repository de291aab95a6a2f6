// SPDX-License-Identifier: Apache-2.0
#include "client/cpp/inspect.h"

#include <algorithm>

#include "client/cpp/failures.h"
#include "client/lib/convert.h"
#include "src/base/names.h"

namespace holdfast::client {
namespace {

std::chrono::milliseconds MillisOf(const google::protobuf::Duration& span) {
  return absl::ToChronoMilliseconds(FromMessage(span));
}

KeyState::Mode ModeOf(v1::Mode mode) {
  if (mode == v1::MODE_SHARED) return KeyState::Mode::kShared;
  return mode == v1::MODE_PERMIT ? KeyState::Mode::kPermit : KeyState::Mode::kExclusive;
}

KeyState::Client ClientOf(const v1::ClientInfo& client) {
  return {.name = client.name(), .host = client.host(), .pid = client.pid()};
}

KeyState StateOf(const v1::KeyState& message) {
  KeyState state{.locked = !message.free(),
                 .holder_count = std::max(message.holder_count(),
                                          static_cast<uint32_t>(message.holders_size())),
                 .waiter_count = std::max(message.queue_length(),
                                          static_cast<uint32_t>(message.waiters_size()))};
  for (const v1::Holder& holder : message.holders()) {
    state.holders.push_back({.note = holder.note(),
                             .token = holder.fencing_token(),
                             .mode = ModeOf(holder.mode()),
                             .held_for = MillisOf(holder.held_for()),
                             .expires_in = MillisOf(holder.expires_in()),
                             .client = ClientOf(holder.client())});
    if (!holder.has_client()) state.holders.back().client.name = holder.client_name();
  }
  for (const v1::WaiterInLine& waiter : message.waiters()) {
    state.waiters.push_back({.note = waiter.note(),
                             .mode = ModeOf(waiter.mode()),
                             .waiting_for = MillisOf(waiter.waiting_for()),
                             .client = ClientOf(waiter.client())});
  }
  return state;
}

}  // namespace

absl::StatusOr<KeyState> InspectKey(UnaryCalls& unary, const std::string& key_namespace,
                                    const std::string& key, const std::stop_token& stop) {
  if (absl::Status status = CheckKey(key); !status.ok()) return status;
  v1::InspectRequest request;
  request.set_namespace_(key_namespace);
  request.set_key(key);
  const UnaryCalls::Operation operation = unary.Begin();
  const auto response =
      unary.Call(&v1::LockService::Stub::Inspect, request, unary.dialer().DefaultPolicy(), stop);
  if (!response.ok()) return PublicCallError(unary.dialer(), response.status());
  return StateOf(response->state());
}

}  // namespace holdfast::client
