// SPDX-License-Identifier: Apache-2.0
//
// AcquireRequest and AcquireAllRequest have the same options. This is the one list of them.
#pragma once

namespace holdfast::client {

// Copies what the caller chose from one kind of request to the other, except for the keys and their
// modes. The session and command ids are set when a request is sent.
template <typename From, typename To>
void CopyAcquireFields(const From& from, To& to) {
  to.set_namespace_(from.namespace_());
  to.set_owner(from.owner());
  to.set_reentry(from.reentry());
  to.set_ordering(from.ordering());
  to.set_note(from.note());
  to.set_traceparent(from.traceparent());
  if (from.has_wait()) *to.mutable_wait() = from.wait();
  if (from.has_lease()) *to.mutable_lease() = from.lease();
  if (from.has_max_hold()) *to.mutable_max_hold() = from.max_hold();
  if (from.has_min_hold()) *to.mutable_min_hold() = from.min_hold();
  if (from.has_feed()) *to.mutable_feed() = from.feed();
}

}  // namespace holdfast::client
