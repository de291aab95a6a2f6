// SPDX-License-Identifier: Apache-2.0
#include "src/store/memory/file_check.h"

#include <lmdb.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <cstdint>
#include <cstring>

namespace holdfast::memory {
namespace {

// These run in the child, whose exit frees everything.

// Reads each entry of a table; `valid` judges its value.
template <typename Predicate>
bool WalkTable(MDB_txn* txn, MDB_dbi table, Predicate valid) {
  MDB_cursor* cursor = nullptr;
  MDB_stat stat{};
  if (mdb_stat(txn, table, &stat) != 0 || mdb_cursor_open(txn, table, &cursor) != 0) return false;
  MDB_val key{};
  MDB_val value{};
  for (size_t i = 0; i < stat.ms_entries; ++i) {
    if (mdb_cursor_get(cursor, &key, &value, MDB_NEXT) != 0 || key.mv_size > sizeof(uint64_t) ||
        !valid(value))
      return false;
  }
  return mdb_cursor_get(cursor, &key, &value, MDB_NEXT) == MDB_NOTFOUND;
}

bool TouchBytes(const MDB_val& value) {
  const auto* bytes = static_cast<const volatile char*>(value.mv_data);
  for (size_t i = 0; i < value.mv_size; ++i) static_cast<void>(bytes[i]);
  return true;
}

// An entry of the free list is a count followed by page numbers.
bool ListsPagesUpTo(const MDB_val& value, size_t last_page) {
  const auto word = [&](size_t index) {
    size_t number = 0;
    std::memcpy(&number, static_cast<const char*>(value.mv_data) + index * sizeof number,
                sizeof number);
    return number;
  };
  constexpr size_t kMetaPages = 2;
  if (word(0) >= value.mv_size / sizeof(size_t)) return false;
  for (size_t i = 1; i <= word(0); ++i) {
    if (word(i) < kMetaPages || word(i) > last_page) return false;
  }
  return true;
}

bool ExerciseDatabase(const std::string& path) {
  MDB_env* env = nullptr;
  MDB_txn* txn = nullptr;
  MDB_dbi rows = 0;
  MDB_envinfo info{};
  // The parent gets these errors too, and reports them.
  if (mdb_env_create(&env) != 0 ||
      mdb_env_open(env, path.c_str(), MDB_NOSUBDIR | MDB_NOLOCK, 0600) != 0)
    return true;
  const auto free_pages = [&](const MDB_val& value) {
    return ListsPagesUpTo(value, info.me_last_pgno);
  };
  if (mdb_env_info(env, &info) != 0 || mdb_txn_begin(env, nullptr, MDB_RDONLY, &txn) != 0 ||
      mdb_dbi_open(txn, nullptr, 0, &rows) != 0 || !WalkTable(txn, rows, TouchBytes) ||
      !WalkTable(txn, /*table=*/0, free_pages)) {
    return false;
  }
  mdb_txn_abort(txn);
  uint64_t row = UINT64_MAX;
  MDB_val key{sizeof row, &row};
  MDB_val value = key;
  if (mdb_txn_begin(env, nullptr, 0, &txn) != 0) return false;
  const int code = mdb_put(txn, rows, &key, &value, 0);  // never committed
  return code == 0 || code == MDB_MAP_FULL;
}

// closefrom(3), which glibc has only since 2.34.
void CloseFrom(int first) {
  constexpr int kCloseRange = 436;  // the system call of Linux 5.9, on every architecture
  constexpr int kMostFilesAtStart = 4096;
  if (syscall(kCloseRange, first, ~0U, 0) == 0) return;
  for (int file = first; file < kMostFilesAtStart; ++file) close(file);
}

}  // namespace

bool IsDamagedDatabase(const std::string& path) {
  const pid_t child = fork();
  if (child < 0) return false;
  if (child == 0) {
    // The child must not keep the state folder locked or dump core.
    CloseFrom(STDERR_FILENO + 1);
    prctl(PR_SET_DUMPABLE, 0);
    _exit(ExerciseDatabase(path) ? 0 : 1);
  }
  int status = 0;
  while (waitpid(child, &status, 0) < 0 && errno == EINTR) {
  }
  return status != 0;
}

}  // namespace holdfast::memory
