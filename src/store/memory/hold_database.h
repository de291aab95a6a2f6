// SPDX-License-Identifier: Apache-2.0
//
// Stores the embedded store's records of held keys in an LMDB file, so that locks survive a restart
// of the daemon. Transactions skip fsync, so no request waits for the disk. The page cache keeps
// them if the daemon is killed, but not if the machine crashes. So the file is marked with the boot
// id, and is read after a reboot only if it was synced (state_folder.h). It never shrinks.
//
// Only one thread of one process may use it; the state directory's lock ensures that.
#pragma once

#include <lmdb.h>

#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "src/base/large_map.h"
#include "src/base/names.h"
#include "src/store/memory/record_codec.h"
#include "src/store/table/lock_record.h"

namespace holdfast::memory {

class HoldDatabase {
 public:
  // The new state of a key. A null `record` deletes it.
  struct Change {
    const KeyName* name;
    const table::KeyRecord* record;
  };

  // Creates an empty file, replacing any existing one.
  static absl::StatusOr<std::unique_ptr<HoldDatabase>> Create(const std::string& path,
                                                              absl::string_view boot_id,
                                                              size_t max_bytes);
  // Reads a file that was written in that boot. After any failure, `records` must not be used.
  static absl::StatusOr<std::unique_ptr<HoldDatabase>> Load(const std::string& path,
                                                            absl::string_view boot_id,
                                                            size_t max_bytes,
                                                            std::vector<NamedRecord>* records);

  // Applies all changes or none. Returns RESOURCE_EXHAUSTED if the file or the disk is full. Writes
  // that need space are refused a little earlier than those that free it, which need a few pages
  // too. On a full disk that holds only if the file has no holes, because LMDB may count a page as
  // free that was never written.
  absl::Status Write(const std::vector<Change>& changes);

  // Returns once all writes are on disk.
  absl::Status Sync();

  // The number of stored keys.
  size_t size() const { return rows_.size(); }

 private:
  absl::Status TryWrite(const std::vector<Change>& changes);
  struct CloseEnv {
    void operator()(MDB_env* env) const { mdb_env_close(env); }
  };
  using Env = std::unique_ptr<MDB_env, CloseEnv>;

  HoldDatabase(Env env, MDB_dbi dbi) : env_(std::move(env)), dbi_(dbi) {}
  static absl::StatusOr<std::unique_ptr<HoldDatabase>> Open(const std::string& path,
                                                            size_t max_bytes);

  using Hold = std::shared_ptr<const table::HoldRecord>;
  // The rows of one key. A key with many holds has a row for each, so that a write costs only as
  // much as what changed.
  struct Rows {
    struct Part {
      uint64_t row = 0;
      Hold written;  // the version in the file
    };
    uint64_t key = 0;  // the number of the key's own row
    std::unique_ptr<absl::flat_hash_map<std::string, Part>> parts;  // by hold id; null: one row
  };
  enum class Content { kWhole, kKeyWithoutHolds, kHold, kNothing };
  struct RowChange {
    uint64_t row;
    Content to;
    const Change* of;
    Hold hold;  // the row's hold, also if it is deleted; null for a key's row
  };

  absl::Status ReadAll(absl::string_view boot_id, std::vector<NamedRecord>* records);
  // Adds the row changes for a key to plan_.
  void Plan(const Change& change);
  void PlanParts(const Change& change, const Rows& rows);
  size_t PagesWanted() const;
  // Prepares the encoder, and returns the size in bytes.
  size_t Encode(const RowChange& change);
  // Returns LMDB's code. `is_last`: the row's number is above all in the file.
  int Put(MDB_cursor* cursor, const RowChange& change, bool is_last);
  // Whether a row is new, or has holds and is longer than before.
  bool NeedsSpace(MDB_txn* txn, const RowChange& change);
  void NoteWritten(const RowChange& change);
  // Whether that many pages are free in the file, or can be appended to it.
  bool HasPages(size_t wanted) const;

  const Env env_;
  const MDB_dbi dbi_;
  // A name can be longer than an LMDB key, so each key has a row number while it is held. Row 0 has
  // the boot id.
  LargeMap<KeyName, Rows> rows_;
  uint64_t next_row_ = 1;
  size_t max_parts_ = 0;               // the most that any key has had
  std::vector<const KeyName*> added_;  // keys that the running write added to rows_
  std::vector<RowChange> plan_;        // of the running write
  RecordEncoder encoder_;
};

}  // namespace holdfast::memory
