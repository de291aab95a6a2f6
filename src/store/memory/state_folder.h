// SPDX-License-Identifier: Apache-2.0
//
// The state directory, in which the embedded store keeps what must outlive the daemon:
//
//   lock        flock'ed while a daemon uses the directory
//   state.json  the format, the boot id, the longest lease, a grace period, an orderly stop
//   tokens      the end of the reserved range of fencing tokens
//   holds.lmdb  the held keys (hold_database.h)
//   history/    the keys' history and the daemon's last heartbeat (memory_directory.h)
//
// Deadlines are on the boot clock, and move to another boot's only after an orderly stop. After any
// other reboot, or if state.json or holds.lmdb is unreadable, holds are discarded and a grace
// period begins. If only `tokens` is unreadable, they are kept, but a grace period begins too.
// state.json is written durably before the holds file is recreated, so if a start is killed
// halfway, the next one still has that grace period.
//
// A missing or empty directory is either new or was discarded. Only the operator knows which, and
// says so with FolderOptions::empty_means_lost.
//
// Not thread-safe. Calls block on the disk.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "src/base/clock.h"
#include "src/store/memory/hold_database.h"
#include "src/store/memory/record_codec.h"

namespace holdfast::memory {

// Only this store may use the directory. It is created with mode 0700 if it is missing.
struct FolderOptions {
  std::string path;
  // The longest lease that this daemon grants.
  absl::Duration max_lease;
  // Skips the grace period: the operator vouches that no forgotten lock is in use.
  bool no_grace = false;
  // A missing or empty directory starts a grace period.
  bool empty_means_lost = false;
  // The current boot id. Empty: unknown, which counts as a reboot.
  std::string boot_id;
  // How big holds.lmdb may grow.
  size_t max_bytes = size_t{4} << 30;
  int64_t unix_millis = 0;  // the time of day at the start
};

// What a start finds.
struct FolderContents {
  std::vector<NamedRecord> records;      // may include expired holds
  std::vector<KeyName> wrong_type_keys;  // their data is not a lock, and must not be changed
  BootTime grace_until;                  // in the past: none
  int64_t last_token = 0;                // a lower bound for new ones
  std::string summary;                   // for the log
  std::string wrong_type_note;           // follows `summary`; usually empty
};

// The kernel's boot id; empty if it cannot be read.
std::string ReadBootId();

class StateFolder {
 public:
  // Locks the directory and reads it. Fails if another daemon uses it, if it cannot be created,
  // read or written, or if its format is too new.
  static absl::StatusOr<std::unique_ptr<StateFolder>> Open(FolderOptions options, BootTime now,
                                                           FolderContents* contents);
  ~StateFolder();
  StateFolder(const StateFolder&) = delete;
  StateFolder& operator=(const StateFolder&) = delete;

  // Records durably that tokens below `below` may have been issued.
  absl::Status ReserveTokens(int64_t below);
  // Once it returns, the changes survive the end of the process.
  absl::Status Write(const std::vector<HoldDatabase::Change>& changes) {
    return holds_->Write(changes);
  }
  // Records the end of the grace period. No lease longer than this daemon's can be valid then.
  absl::Status EndGrace();
  // Makes the holds survive a reboot too. Nothing may be written afterwards.
  absl::Status RecordStop(BootTime now, int64_t unix_millis);

 private:
  struct Header;

  StateFolder(FolderOptions options, int lock_fd, BootTime now);
  std::string PathOf(const char* name) const;
  // Sets `found`. Returns kUnsupported for a newer format, and NOT_FOUND if it is missing or
  // unreadable.
  absl::Status ReadHeader(Header* found) const;
  absl::Status WriteHeader(const Header& header) const;
  // These two return why they failed, or an empty string.
  std::string LoadHolds(const Header& found, std::vector<NamedRecord>* records);
  std::string ReadTokens(int64_t* last_token) const;
  absl::Status Initialize(bool made, FolderContents* contents);
  absl::Status Recover(FolderContents* contents);
  // Rewrites the state of an orderly stop in another boot as if it were of this one, and `found`
  // with it. If that fails, a grace period follows.
  absl::Status MoveToThisBoot(Header* found);

  const FolderOptions options_;
  const int lock_fd_;
  const BootTime opened_at_;
  std::unique_ptr<HoldDatabase> holds_;
};

}  // namespace holdfast::memory
