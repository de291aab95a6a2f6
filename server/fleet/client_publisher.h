// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstddef>
#include <deque>

#include "absl/container/flat_hash_map.h"
#include "server/fleet/fleet_context.h"
#include "src/store/uv_timer.h"

namespace holdfast::server {

// Keeps an entry in the directory for each session of this daemon and each recent sessionless
// caller. That costs a write for each client, and none for each lock.
class ClientPublisher {
 public:
  explicit ClientPublisher(const FleetContext* context);

  // The session was opened or resumed here.
  void AddSession(const SharedText& session_id, engine::ClientPtr client);
  // For each sessionless acquire.
  void AddCaller(const engine::ClientPtr& client);
  // The store may have lost the entries.
  void Republish();

  // Starts the writes that are due, a bounded number at a time.
  void Send() {
    if (!due_.empty()) SendDue();
  }

 private:
  struct Record {
    engine::ClientPtr client;
    BootTime refresh_at;  // infinite while it waits to be written
    BootTime called_at;   // of a sessionless caller
    bool ended = false;   // of a session: its entry is to be removed

    bool is_session() const { return client->id.empty(); }
  };

  void MarkDue(const SharedText& id, Record& record);
  void SendDue();
  void Sweep();
  // Returns false if the record is to be forgotten.
  bool Review(const SharedText& id, Record& record, BootTime now);

  const FleetContext& context_;
  UvTimer sweep_timer_;
  absl::flat_hash_map<SharedText, Record> records_;
  std::deque<SharedText> due_;
  size_t callers_ = 0;  // among the records
  size_t writing_ = 0;
};

}  // namespace holdfast::server
