// SPDX-License-Identifier: Apache-2.0
#include "src/store/memory/hold_database.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <utility>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/str_cat.h"
#include "src/base/status.h"
#include "src/store/memory/file_check.h"

namespace holdfast::memory {
namespace {

absl::Status Failed(absl::string_view what, int code) {
  const Reason reason = code == MDB_MAP_FULL || code == ENOSPC || code == ENOMEM || code == EDQUOT
                            ? Reason::kStoreOutOfMemory
                            : Reason::kStoreError;
  return Fail(reason, "", absl::StrCat(what, ": ", mdb_strerror(code)));
}

// No daemon lives long enough to get there.
constexpr uint64_t kMaxRow = uint64_t{1} << 62;

// LMDB's table of reusable pages, by the transaction that freed them.
constexpr MDB_dbi kFreeList = 0;
// The pages that a deleting transaction may need, and those for a record with few holds: its own,
// and copies of the path from the root. A hold is smaller than half a page.
constexpr size_t kPagesForFrees = 32;
constexpr size_t kPagesOfOne = 4;
// A key with more has a row for each.
constexpr size_t kHoldsInOneRow = 8;

struct AbortTxn {
  void operator()(MDB_txn* txn) const { mdb_txn_abort(txn); }
};
using Txn = std::unique_ptr<MDB_txn, AbortTxn>;

int Begin(MDB_env* env, unsigned int flags, Txn& txn) {
  MDB_txn* raw = nullptr;
  const int code = mdb_txn_begin(env, nullptr, flags, &raw);
  txn.reset(raw);
  return code;
}

MDB_val Val(const void* data, size_t size) {
  return {.mv_size = size, .mv_data = const_cast<void*>(data)};
}

absl::string_view Text(const MDB_val& val) {
  return {static_cast<const char*>(val.mv_data), val.mv_size};
}

int PutBytes(MDB_txn* txn, MDB_dbi dbi, uint64_t row, absl::string_view bytes) {
  MDB_val key = Val(&row, sizeof row);
  MDB_val value = Val(bytes.data(), bytes.size());
  return mdb_put(txn, dbi, &key, &value, 0);
}

int Delete(MDB_cursor* cursor, uint64_t row) {
  MDB_val key = Val(&row, sizeof row);
  const int code = mdb_cursor_get(cursor, &key, nullptr, MDB_SET);
  // The row may belong to a failed transaction, and so never have been written.
  if (code == MDB_NOTFOUND) return 0;
  return code != 0 ? code : mdb_cursor_del(cursor, 0);
}

// LMDB maps the file, so reading a truncated one would crash the process.
bool IsWhole(MDB_env* env, const std::string& path) {
  MDB_envinfo info{};
  MDB_stat stat{};
  struct stat file {};
  if (mdb_env_info(env, &info) != 0 || mdb_env_stat(env, &stat) != 0) return false;
  if (::stat(path.c_str(), &file) != 0) return false;
  return static_cast<uint64_t>(file.st_size) >= (info.me_last_pgno + 1) * stat.ms_psize;
}

}  // namespace

absl::StatusOr<std::unique_ptr<HoldDatabase>> HoldDatabase::Open(const std::string& path,
                                                                 size_t max_bytes) {
  MDB_env* raw = nullptr;
  if (const int code = mdb_env_create(&raw); code != 0) return Failed("LMDB", code);
  Env env(raw);
  int code = mdb_env_set_mapsize(raw, max_bytes);
  if (code == 0) {
    code = mdb_env_open(raw, path.c_str(), MDB_NOSUBDIR | MDB_NOSYNC | MDB_NOLOCK, 0600);
  }
  if (code != 0) return Failed(path, code);
  if (!IsWhole(raw, path)) return Failed(path, MDB_CORRUPTED);
  Txn txn;
  MDB_dbi dbi = 0;
  code = Begin(raw, 0, txn);
  if (code == 0) code = mdb_dbi_open(txn.get(), nullptr, MDB_INTEGERKEY, &dbi);
  if (code == 0) code = mdb_txn_commit(txn.release());
  if (code != 0) return Failed(path, code);
  return std::unique_ptr<HoldDatabase>(new HoldDatabase(std::move(env), dbi));
}

absl::StatusOr<std::unique_ptr<HoldDatabase>> HoldDatabase::Create(const std::string& path,
                                                                   absl::string_view boot_id,
                                                                   size_t max_bytes) {
  if (unlink(path.c_str()) != 0 && errno != ENOENT) return Failed(path, errno);
  auto database = Open(path, max_bytes);
  if (!database.ok()) return database;
  Txn txn;
  int code = Begin((*database)->env_.get(), 0, txn);
  if (code == 0) code = PutBytes(txn.get(), (*database)->dbi_, 0, boot_id);
  if (code == 0) code = mdb_txn_commit(txn.release());
  if (code != 0) return Failed(path, code);
  return database;
}

absl::StatusOr<std::unique_ptr<HoldDatabase>> HoldDatabase::Load(
    const std::string& path, absl::string_view boot_id, size_t max_bytes,
    std::vector<NamedRecord>* records) {
  if (access(path.c_str(), R_OK | W_OK) != 0) return Failed(path, errno);
  if (IsDamagedDatabase(path)) return Failed(path, MDB_CORRUPTED);
  auto database = Open(path, max_bytes);
  if (!database.ok()) return database;
  absl::Status status = (*database)->ReadAll(boot_id, records);
  if (!status.ok()) return status;
  return database;
}

absl::Status HoldDatabase::ReadAll(absl::string_view boot_id, std::vector<NamedRecord>* records) {
  Txn txn;
  MDB_cursor* raw = nullptr;
  int code = Begin(env_.get(), MDB_RDONLY, txn);
  if (code == 0) code = mdb_cursor_open(txn.get(), dbi_, &raw);
  if (code != 0) return Failed("LMDB", code);
  const std::unique_ptr<MDB_cursor, void (*)(MDB_cursor*)> cursor(raw, mdb_cursor_close);

  MDB_val key{};
  MDB_val value{};
  bool marked = false;
  absl::flat_hash_map<uint64_t, size_t> in_parts;  // indexes into `records`, by the key's row
  while ((code = mdb_cursor_get(raw, &key, &value, MDB_NEXT)) == 0) {
    uint64_t row = 0;
    if (key.mv_size != sizeof row) return Failed("a key", MDB_CORRUPTED);
    memcpy(&row, key.mv_data, sizeof row);
    if (row == 0) {
      marked = Text(value) == boot_id;
      continue;
    }
    auto named = DecodeRecord(Text(value));
    if (!named.has_value() || row > kMaxRow) return Failed("a record", MDB_CORRUPTED);
    next_row_ = row + 1;
    if (named->part_of != 0) {
      const auto key_of = in_parts.find(named->part_of);
      if (key_of == in_parts.end()) return Failed("a hold without a key", MDB_CORRUPTED);
      NamedRecord& whole = (*records)[key_of->second];
      const table::HoldRecord& hold = whole.record.holds.Add(named->record.holds[0]);
      const Hold written = whole.record.holds.At(whole.record.holds.size() - 1);
      auto& parts = *rows_[whole.name].parts;
      parts.emplace(hold.hold_id, Rows::Part{row, written});
      max_parts_ = std::max(max_parts_, parts.size());
      continue;
    }
    const auto [rows, is_new] = rows_.try_emplace(named->name);
    if (!is_new) return Failed("a second record", MDB_CORRUPTED);
    rows->second.key = row;
    if (named->in_parts) {
      rows->second.parts = std::make_unique<absl::flat_hash_map<std::string, Rows::Part>>();
      in_parts[row] = records->size();
    }
    records->push_back(*std::move(named));
  }
  if (code != MDB_NOTFOUND) return Failed("LMDB", code);
  if (!marked)
    return Fail(Reason::kStoreError, "", "the holds were written before the last reboot");
  return absl::OkStatus();
}

absl::Status HoldDatabase::Write(const std::vector<Change>& changes) {
  added_.clear();
  absl::Status status = TryWrite(changes);
  if (status.ok()) return status;
  for (const KeyName* name : added_) rows_.erase(*name);
  return status;
}

absl::Status HoldDatabase::Sync() {
  const int code = mdb_env_sync(env_.get(), /*force=*/1);
  return code == 0 ? absl::OkStatus() : Failed("LMDB", code);
}

absl::Status HoldDatabase::TryWrite(const std::vector<Change>& changes) {
  plan_.clear();
  const uint64_t first_new_row = next_row_;
  for (const Change& change : changes) Plan(change);
  const size_t wanted = PagesWanted();
  // Ending all holds of a key may copy each page that they are on.
  const bool has_room = wanted == 0 || HasPages(wanted + kPagesForFrees + max_parts_ / 2);
  Txn txn;
  if (const int code = Begin(env_.get(), 0, txn); code != 0) return Failed("LMDB", code);
  MDB_cursor* cursor = nullptr;  // ends with the transaction
  if (const int code = mdb_cursor_open(txn.get(), dbi_, &cursor); code != 0) {
    return Failed("LMDB", code);
  }
  // Deletes go backwards, because LMDB closes a gap by moving all later entries of the page.
  for (auto change = plan_.rbegin(); change != plan_.rend(); ++change) {
    if (change->to != Content::kNothing) continue;
    if (const int code = Delete(cursor, change->row); code != 0) return Failed("LMDB", code);
  }
  for (const RowChange& change : plan_) {
    if (change.to == Content::kNothing) continue;
    if (!has_room && NeedsSpace(txn.get(), change)) return Failed("LMDB", MDB_MAP_FULL);
    const int code = Put(cursor, change, /*is_last=*/change.row >= first_new_row);
    if (code != 0) return Failed("LMDB", code);
  }
  if (const int code = mdb_txn_commit(txn.release()); code != 0) return Failed("LMDB", code);
  for (const RowChange& change : plan_) NoteWritten(change);
  return absl::OkStatus();
}

void HoldDatabase::Plan(const Change& change) {
  auto it = rows_.find(*change.name);
  if (change.record == nullptr) {
    if (it == rows_.end()) return;
    if (it->second.parts != nullptr) {
      for (const auto& [id, part] : *it->second.parts) {
        plan_.push_back({part.row, Content::kNothing, &change, part.written});
      }
    }
    plan_.push_back({it->second.key, Content::kNothing, &change, nullptr});
    return;
  }
  if (it == rows_.end()) {
    it = rows_.try_emplace(*change.name).first;
    it->second.key = next_row_++;
    added_.push_back(change.name);
  }
  if (it->second.parts != nullptr || change.record->holds.size() > kHoldsInOneRow) {
    PlanParts(change, it->second);
  } else {
    plan_.push_back({it->second.key, Content::kWhole, &change, nullptr});
  }
}

void HoldDatabase::PlanParts(const Change& change, const Rows& rows) {
  static const absl::flat_hash_map<std::string, Rows::Part> kNone;
  const auto& parts = rows.parts != nullptr ? *rows.parts : kNone;
  const auto& holds = change.record->holds;
  plan_.push_back({rows.key, Content::kKeyWithoutHolds, &change, nullptr});
  size_t known = 0;
  for (size_t i = 0; i < holds.size(); ++i) {
    const auto part = parts.find(holds[i].hold_id);
    const bool is_known = part != parts.end();
    known += is_known ? 1 : 0;
    if (is_known && part->second.written == holds.At(i)) continue;
    const uint64_t row = is_known ? part->second.row : next_row_++;
    plan_.push_back({row, Content::kHold, &change, holds.At(i)});
  }
  if (known == parts.size()) return;
  absl::flat_hash_set<absl::string_view> there;
  for (const table::HoldRecord& hold : holds) there.insert(hold.hold_id);
  for (const auto& [id, part] : parts) {
    if (!there.contains(id)) plan_.push_back({part.row, Content::kNothing, &change, part.written});
  }
}

size_t HoldDatabase::PagesWanted() const {
  size_t wanted = 0;
  for (const RowChange& change : plan_) {
    if (change.to == Content::kHold) ++wanted;
    if (change.to == Content::kKeyWithoutHolds) wanted += kPagesOfOne;
    if (change.to == Content::kWhole) wanted += kPagesOfOne + change.of->record->holds.size() / 2;
  }
  return wanted;
}

bool HoldDatabase::HasPages(size_t wanted) const {
  MDB_envinfo info{};
  MDB_stat stat{};
  struct statvfs disk {};
  int file = -1;
  if (mdb_env_info(env_.get(), &info) != 0 || mdb_env_stat(env_.get(), &stat) != 0 ||
      mdb_env_get_fd(env_.get(), &file) != 0 || fstatvfs(file, &disk) != 0) {
    return true;  // the write itself will fail if there is no space
  }
  const uint64_t in_map = info.me_mapsize / stat.ms_psize;
  const uint64_t used = info.me_last_pgno + 1;
  const uint64_t on_disk = disk.f_bavail * disk.f_frsize / stat.ms_psize;
  uint64_t pages = std::min(in_map > used ? in_map - used : 0, on_disk);
  if (pages >= wanted) return true;

  // Adds the pages that earlier transactions freed. Those of the last one become usable only after
  // the next, which is either small enough without them, or is refused and retried in parts.
  Txn txn;
  MDB_cursor* raw = nullptr;
  if (Begin(env_.get(), MDB_RDONLY, txn) != 0) return true;
  if (mdb_cursor_open(txn.get(), kFreeList, &raw) != 0) return true;
  const std::unique_ptr<MDB_cursor, void (*)(MDB_cursor*)> cursor(raw, mdb_cursor_close);
  MDB_val key{};
  MDB_val value{};
  while (pages < wanted && mdb_cursor_get(raw, &key, &value, MDB_NEXT) == 0) {
    size_t count = 0;
    memcpy(&count, value.mv_data, sizeof count);
    pages += count;
  }
  return pages >= wanted;
}

size_t HoldDatabase::Encode(const RowChange& change) {
  if (change.to == Content::kHold) {
    return encoder_.TakeHold(rows_.at(*change.of->name).key, *change.hold);
  }
  if (change.to == Content::kWhole) return encoder_.Take(*change.of->name, *change.of->record);
  return encoder_.TakeWithoutHolds(*change.of->name, *change.of->record);
}

bool HoldDatabase::NeedsSpace(MDB_txn* txn, const RowChange& change) {
  MDB_val key = Val(&change.row, sizeof change.row);
  MDB_val before{};
  if (mdb_get(txn, dbi_, &key, &before) != 0) return true;
  // This row grows only when a hold ends, whose own row is deleted. A new hold is refused for its
  // own row.
  if (change.to == Content::kKeyWithoutHolds) return false;
  return Encode(change) > before.mv_size;
}

int HoldDatabase::Put(MDB_cursor* cursor, const RowChange& change, bool is_last) {
  MDB_val key = Val(&change.row, sizeof change.row);
  MDB_val value = Val(nullptr, Encode(change));
  const int code = mdb_cursor_put(cursor, &key, &value, MDB_RESERVE | (is_last ? MDB_APPEND : 0));
  if (code == 0) encoder_.WriteTo(value.mv_data);  // into the page that the transaction will write
  return code;
}

// Updates rows_ after a commit.
void HoldDatabase::NoteWritten(const RowChange& change) {
  if (change.to == Content::kWhole) return;
  if (change.of->record == nullptr) {
    if (change.hold == nullptr) rows_.erase(*change.of->name);
    return;
  }
  auto& parts = rows_.at(*change.of->name).parts;
  if (change.to == Content::kKeyWithoutHolds) {
    if (parts == nullptr) parts = std::make_unique<absl::flat_hash_map<std::string, Rows::Part>>();
  } else if (change.to == Content::kHold) {
    (*parts)[change.hold->hold_id] = {change.row, change.hold};
    max_parts_ = std::max(max_parts_, parts->size());
  } else {
    parts->erase(change.hold->hold_id);
  }
}

}  // namespace holdfast::memory
