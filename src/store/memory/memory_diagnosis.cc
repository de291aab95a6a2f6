// SPDX-License-Identifier: Apache-2.0
#include "src/store/memory/memory_diagnosis.h"

#include <linux/magic.h>
#include <sys/vfs.h>

#include <cerrno>
#include <system_error>

#include "absl/strings/str_cat.h"

namespace holdfast {
namespace {

constexpr int64_t kLittleFreeBytes = int64_t{32} << 20;

}  // namespace

Findings DiagnoseStateFolder(const std::string& folder, bool empty_means_lost) {
  Findings findings;
  const Check persistence(&findings, "embedded-persistence", folder);
  struct statfs disk = {};
  if (statfs(folder.c_str(), &disk) != 0) {
    persistence.Fail(std::generic_category().message(errno),
                     "After a restart the daemon would not know the locks that it has granted.",
                     "Restore the directory, or restart once with --empty-state=grace.");
    return findings;
  }
  if (disk.f_type == TMPFS_MAGIC && !empty_means_lost) {
    persistence.Warn("the state is on tmpfs",
                     "When it is discarded, the daemon grants keys that may still be held.",
                     "Move it to a disk, or set --empty-state=grace.");
  } else {
    persistence.Ok("a restart keeps the locks or opens a grace period");
  }

  const Check space(&findings, "embedded-disk", folder);
  const int64_t free = static_cast<int64_t>(disk.f_bavail) * disk.f_bsize;
  if (free < kLittleFreeBytes) {
    space.Warn(absl::StrCat(BytesText(free), " free"), "On a full disk, grants and renewals fail.",
               "Free disk space.");
  } else {
    space.Ok(absl::StrCat(BytesText(free), " free"));
  }
  return findings;
}

}  // namespace holdfast
