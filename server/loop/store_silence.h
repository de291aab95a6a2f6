// SPDX-License-Identifier: Apache-2.0
//
// Notices a store that has stopped responding, long before its connection times out.
#pragma once

#include <cstddef>
#include <string>
#include <vector>

#include "src/base/clock.h"
#include "src/store/directory.h"
#include "src/store/uv_timer.h"

namespace holdfast::server {

// It sends nothing of its own. It sees the engine's requests, and stands in front of the store's
// directory, where even an idle daemon writes a heartbeat. Used on the loop's thread only.
class StoreSilence final : public Directory {
 public:
  // `clock` and `directory` outlive it. Without a directory it must not be used as one.
  StoreSilence(uv_loop_t* loop, const Clock* clock, Directory* directory);

  // For each request of the engine that gets a response, and for that response.
  void NoteRequest(BootTime now);
  void NoteResponse(BootTime now);

  // Whether the store has responded to nothing for kSilentStoreTime, although a request has waited
  // for at least half of that time. The loop makes a turn when this becomes true.
  bool IsSilent(BootTime now) const { return now >= SilentFrom(); }

  void Write(Change change, OnDone done) override;
  void Get(Table table, std::vector<std::string> names, OnEntries done) override;
  void List(Table table, OnEntries done) override;

 private:
  BootTime SilentFrom() const;
  void ArmTimer(BootTime now);
  // Counts a request to the directory, and returns the callback that counts its response.
  template <typename Callback>
  Callback Counted(Callback done);

  const Clock& clock_;
  Directory* const directory_;
  UvTimer timer_;
  size_t unanswered_ = 0;
  BootTime awaited_since_;  // when `unanswered_` last rose from 0
  BootTime last_response_;
};

}  // namespace holdfast::server
