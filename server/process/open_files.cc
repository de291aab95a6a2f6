// SPDX-License-Identifier: Apache-2.0
#include "server/process/open_files.h"

#include <sys/resource.h>

#include <algorithm>
#include <climits>

namespace holdfast::server {
namespace {

constexpr rlim_t kReserved = 64;

}  // namespace

uint64_t RaiseOpenFileLimit() {
  rlimit limit{};
  if (getrlimit(RLIMIT_NOFILE, &limit) != 0) return 0;
  rlimit raised = limit;
  raised.rlim_cur = raised.rlim_max;
  return setrlimit(RLIMIT_NOFILE, &raised) == 0 ? raised.rlim_cur : limit.rlim_cur;
}

int FilesForConnections() {
  rlimit limit{};
  if (getrlimit(RLIMIT_NOFILE, &limit) != 0) return INT_MAX;
  const rlim_t reserved = std::min(kReserved, limit.rlim_cur / 4);
  return static_cast<int>(std::min<rlim_t>(limit.rlim_cur - reserved, INT_MAX));
}

}  // namespace holdfast::server
