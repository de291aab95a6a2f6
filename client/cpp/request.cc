// SPDX-License-Identifier: Apache-2.0
#include "client/cpp/request.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "client/lib/acquire_fields.h"
#include "client/lib/convert.h"
#include "src/base/durations.h"
#include "src/base/limits.h"
#include "src/base/names.h"

namespace holdfast::client {
namespace {

// The daemon checks these too, but it never sees a local re-entry.
absl::Status CheckRanges(const LockOptions& options) {
  const auto check = [](const char* name, const auto& value, absl::Duration least,
                        bool may_be_zero) {
    const absl::Duration span = value ? absl::FromChrono(*value) : least;
    if (span >= least || (may_be_zero && span == absl::ZeroDuration())) return absl::OkStatus();
    return absl::InvalidArgumentError(
        absl::StrCat(name, " must be at least ", DurationText(least)));
  };
  absl::Status status = check("wait", options.wait, absl::ZeroDuration(), true);
  status.Update(check("lease", options.lease, limits::kMinLease, false));
  status.Update(check("max_hold", options.max_hold, absl::ZeroDuration(), true));
  status.Update(check("min_hold", options.min_hold, absl::ZeroDuration(), true));
  status.Update(check("heartbeat", options.heartbeat, limits::kMinFeed, true));
  if (options.permits && (*options.permits == 0 || *options.permits > limits::kMaxPermitLimit)) {
    status.Update(absl::InvalidArgumentError(
        absl::StrCat("a semaphore has 1 to ", limits::kMaxPermitLimit, " permits")));
  }
  return status;
}

}  // namespace

absl::StatusOr<v1::AcquireAllRequest> MakeRequest(const ClientOptions& client,
                                                  const std::vector<std::string>& keys,
                                                  const LockOptions& options) {
  if (keys.empty() || keys.size() > limits::kMaxKeysPerAcquireAll) {
    return absl::InvalidArgumentError("a lock needs 1 to 16 keys");
  }
  if (options.shared && options.permits) {
    return absl::InvalidArgumentError("shared and permits exclude each other");
  }
  v1::AcquireAllRequest request;
  if (client.traceparent) request.set_traceparent(client.traceparent());
  absl::Status status = CheckRanges(options);
  status.Update(CheckText(options.note, "note", limits::kMaxNoteBytes));
  status.Update(CheckText(request.traceparent(), "traceparent", limits::kMaxTraceparentBytes));
  if (!options.owner.empty()) status.Update(CheckOwner(options.owner));
  for (const std::string& key : keys) {
    status.Update(CheckKey(key));
    if (std::ranges::count(keys, key) > 1) {
      status.Update(absl::InvalidArgumentError("the keys of a lock must differ"));
    }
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
  if (const auto& max_hold = options.max_hold ? options.max_hold : client.max_hold) {
    *request.mutable_max_hold() = message(*max_hold);
  }
  if (options.min_hold) *request.mutable_min_hold() = message(*options.min_hold);
  if (options.heartbeat) *request.mutable_feed() = message(*options.heartbeat);
  return request;
}

LockOptions Candidacy(std::string value, std::stop_token stop) {
  return {.stop = std::move(stop),
          .fifo = true,
          .max_hold = std::chrono::milliseconds(0),
          .reentrant = false,
          .note = std::move(value)};
}

v1::AcquireRequest SingleKeyRequest(const v1::AcquireAllRequest& all) {
  v1::AcquireRequest one;
  CopyAcquireFields(all, one);
  one.set_key(all.keys(0).key());
  one.set_mode(all.keys(0).mode());
  one.set_limit(all.keys(0).limit());
  return one;
}

}  // namespace holdfast::client
