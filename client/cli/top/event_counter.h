// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <mutex>
#include <string>

#include "absl/container/flat_hash_map.h"
#include "client/cli/top/sample.h"
#include "src/base/clock.h"

namespace holdfast::cli {

// Turns watch events into rates. A listing alone would miss locks that are held briefly.
// Thread-safe.
class EventCounter {
 public:
  void OnWatchBegan(BootTime now);
  void OnWatchEnded();
  void Count(const v1::WatchEvent& event);

  // Adds the rates since the previous call to `sample`, with rows for keys that are free again.
  void Fill(BootTime now, Sample* sample);

 private:
  std::mutex mutex_;
  // Guarded by mutex_.
  bool watching_ = false;
  bool missed_ = false;
  BootTime since_;
  uint64_t grants_ = 0;
  absl::flat_hash_map<std::string, uint64_t> grants_by_key_;
  uint64_t losses_ = 0;
  v1::WatchEvent last_loss_;
};

}  // namespace holdfast::cli
