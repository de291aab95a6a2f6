// SPDX-License-Identifier: Apache-2.0
//
// The records of held keys in an LMDB file. Writes are transactions without
// fsync: the page cache keeps them when the daemon is killed, and what a crash
// of the machine leaves is not read again (state_folder.h), so nothing waits
// for a disk. One thread, one process: the folder's lock sees to that.
//
// The file is marked with the boot in which it was begun. It does not shrink.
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
  // The new state of a key; null: it is gone.
  struct Change {
    const KeyName* name;
    const table::KeyRecord* record;
  };

  // Begins an empty file in place of what is there.
  static absl::StatusOr<std::unique_ptr<HoldDatabase>> Create(const std::string& path,
                                                              absl::string_view boot_id,
                                                              size_t max_bytes);
  // Reads the file of this boot. Any failure means that its records are not to be trusted.
  static absl::StatusOr<std::unique_ptr<HoldDatabase>> Load(const std::string& path,
                                                            absl::string_view boot_id,
                                                            size_t max_bytes,
                                                            std::vector<NamedRecord>* records);

  // All of it or nothing. RESOURCE_EXHAUSTED where file or disk are full: what takes room is
  // refused somewhat earlier than what frees it, which needs a few pages, too.
  // On a full disk that is so only as far as the file has no holes: LMDB may count a page as free
  // that was never written, and has then no room on the disk.
  absl::Status Write(const std::vector<Change>& changes);

  // How many keys are written here.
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
  // Where a key is written. One that many hold has a row for each hold, so that a change costs what
  // was changed.
  struct Rows {
    struct Part {
      uint64_t row = 0;
      Hold written;  // as it stands there
    };
    uint64_t key = 0;
    std::unique_ptr<absl::flat_hash_map<std::string, Part>> parts;  // by hold id; null: one row
  };
  enum class What { kWhole, kKeyWithoutHolds, kHold, kNothing };
  struct RowChange {
    uint64_t row;
    What to;
    const Change* of;
    Hold hold;  // that the row is, or was, about; null: the key
  };

  absl::Status ReadAll(absl::string_view boot_id, std::vector<NamedRecord>* records);
  // Says row by row what the change is.
  void Plan(const Change& change);
  void PlanParts(const Change& change, const Rows& rows);
  size_t PagesWanted() const;
  // Prepares the encoder; answers the bytes.
  size_t Take(const RowChange& change);
  // Answers LMDB's code. `is_last`: no row in the file has so high a number.
  int Put(MDB_cursor* cursor, const RowChange& change, bool is_last);
  // Whether a row is new, or has holds and is longer than before.
  bool TakesRoom(MDB_txn* txn, const RowChange& change);
  void Learn(const RowChange& change);
  // Whether so many pages can be had, in the file or behind it.
  bool HasPages(size_t wanted) const;

  const Env env_;
  const MDB_dbi dbi_;
  // A name can be longer than an LMDB key: each key has a row number while it is held. Row 0 is the
  // mark of the boot.
  LargeMap<KeyName, Rows> rows_;
  uint64_t next_row_ = 1;
  size_t most_parts_ = 0;              // that a key has had
  std::vector<const KeyName*> added_;  // to rows_, for the write at work
  std::vector<RowChange> plan_;        // of the write at work
  RecordEncoder encoder_;
};

}  // namespace holdfast::memory
