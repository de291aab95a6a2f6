// SPDX-License-Identifier: Apache-2.0
#include "client/cpp/request.h"

#include "client/lib/convert.h"
#include "src/base/limits.h"
#include "src/base/names.h"

namespace holdfast::client {

absl::StatusOr<v1::AcquireAllRequest> MakeRequest(const ClientOptions& client,
                                                  const std::vector<std::string>& keys,
                                                  const LockOptions& options) {
  if (keys.empty() || keys.size() > limits::kMaxKeysPerAcquireAll) {
    return absl::InvalidArgumentError("a lock needs 1 to 16 keys");
  }
  if (options.shared && options.permits) {
    return absl::InvalidArgumentError("shared and permits exclude each other");
  }
  if (options.wait && options.wait->count() < 0) {
    return absl::InvalidArgumentError("wait must not be negative");
  }
  v1::AcquireAllRequest request;
  if (client.traceparent) request.set_traceparent(client.traceparent());
  absl::Status status = CheckText(options.note, "note", limits::kMaxNoteBytes);
  status.Update(CheckText(request.traceparent(), "traceparent", limits::kMaxTraceparentBytes));
  if (!options.owner.empty()) status.Update(CheckOwner(options.owner));
  for (const std::string& key : keys) {
    status.Update(CheckKey(key));
    v1::KeyAndMode& entry = *request.add_keys();
    entry.set_key(key);
    if (options.shared) entry.set_mode(v1::MODE_SHARED);
    if (options.permits) entry.set_mode(v1::MODE_PERMIT);
    entry.set_limit(options.permits.value_or(0));
  }
  if (!status.ok()) return status;

  request.set_namespace_(client.key_namespace);
  request.set_owner(options.owner);
  request.set_note(options.note);
  if (options.fifo) request.set_ordering(v1::ORDERING_FIFO);
  const auto message = [](auto span) { return ToMessage(absl::FromChrono(span)); };
  if (options.lease) *request.mutable_lease() = message(*options.lease);
  if (options.max_hold) *request.mutable_max_hold() = message(*options.max_hold);
  if (options.min_hold) *request.mutable_min_hold() = message(*options.min_hold);
  if (options.heartbeat) *request.mutable_feed() = message(*options.heartbeat);
  return request;
}

v1::AcquireRequest SingleKeyRequest(const v1::AcquireAllRequest& all) {
  v1::AcquireRequest one;
  one.set_namespace_(all.namespace_());
  one.set_key(all.keys(0).key());
  one.set_mode(all.keys(0).mode());
  one.set_limit(all.keys(0).limit());
  one.set_owner(all.owner());
  one.set_note(all.note());
  one.set_traceparent(all.traceparent());
  one.set_ordering(all.ordering());
  *one.mutable_wait() = all.wait();
  if (all.has_lease()) *one.mutable_lease() = all.lease();
  if (all.has_max_hold()) *one.mutable_max_hold() = all.max_hold();
  if (all.has_min_hold()) *one.mutable_min_hold() = all.min_hold();
  if (all.has_feed()) *one.mutable_feed() = all.feed();
  return one;
}

}  // namespace holdfast::client
