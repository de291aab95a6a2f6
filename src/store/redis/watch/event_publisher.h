// SPDX-License-Identifier: Apache-2.0
//
// Publishes the watch events that only the daemon knows of (TellOp), such as the start of a wait.
// The scripts publish all others. If an event cannot be published, the watchers of all daemons are
// notified of a gap, so that none misses an event unknowingly.
#pragma once

#include <string>

#include "absl/container/flat_hash_map.h"
#include "src/store/redis/requests/batcher.h"
#include "src/store/redis/requests/responder.h"

namespace holdfast::redis {

class EventPublisher {
 public:
  // Everything outlives it.
  EventPublisher(Connection* connection, const KeyLayout& layout, const ScriptSet& scripts,
                 Batcher* batcher, Responder* responder, const Clock& clock)
      : connection_(*connection),
        layout_(layout),
        scripts_(scripts),
        batcher_(*batcher),
        responder_(*responder),
        clock_(clock) {}

  // Records whether any daemon watches anything, as a script last reported. A change goes to the
  // engine as StoreEvent::kAudience.
  void NoteAudience(bool watched);
  // `maybe_watched` is false if a script has just found that this key is not watched.
  void NoteKey(const KeyName& name, bool maybe_watched);
  void OnDisconnected();

  // Events of waits and grants are frequent, so they are dropped if their key was just found
  // unwatched. `watched_here`: this daemon watches the key.
  void Publish(const KeyNews& news, bool watched_here);
  // An event could not be published. ReportGaps() notifies all watchers of that.
  void NoteUnpublished() { unpublished_ = true; }
  void ReportGaps();

 private:
  bool IsUnwatched(const KeyName& name) const;
  // `by_hash`: the script is called by its digest instead of its text.
  void Send(const std::string& key, const std::string& message, bool by_hash);

  Connection& connection_;
  const KeyLayout& layout_;
  const ScriptSet& scripts_;
  Batcher& batcher_;
  Responder& responder_;
  const Clock& clock_;
  bool audience_ = false;  // whether any daemon watches
  bool unpublished_ = false;
  absl::flat_hash_map<KeyName, BootTime> unwatched_until_;
};

}  // namespace holdfast::redis
