// SPDX-License-Identifier: Apache-2.0
//
// Decides whether the thread that reads the connections waits for the store's response itself.
// Waiting saves a thread hop, but the thread reads nothing meanwhile. Not thread-safe.
#pragma once

namespace holdfast::server {

class WaitPolicy {
 public:
  // Call it once for each opportunity to wait. `distant`: a wait would noticeably delay a request
  // that arrives during it. `overlaps`: the store has not yet responded to an earlier request.
  bool ShouldWait(bool distant, bool overlaps);
  // Reports whether the response came before the wait's timeout.
  void OnWaited(bool responded);

 private:
  int timeouts_ = 0;       // in a row
  int to_skip_ = 0;        // opportunities
  int distant_waits_ = 0;  // since one was skipped to look for overlapping requests
};

}  // namespace holdfast::server
