// SPDX-License-Identifier: Apache-2.0
#include "server/metrics/process_metrics.h"

#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <system_error>

#include "absl/time/time.h"

namespace holdfast::server {
namespace {

void AddMemory(MetricList& list) {
  double virtual_pages = 0;
  double resident_pages = 0;
  if (!(std::ifstream("/proc/self/statm") >> virtual_pages >> resident_pages)) return;
  const auto page_bytes = static_cast<double>(sysconf(_SC_PAGESIZE));
  list.Gauge("process_virtual_memory_bytes", "Virtual memory size.")
      .Add(virtual_pages * page_bytes);
  list.Gauge("process_resident_memory_bytes", "Resident memory size.")
      .Add(resident_pages * page_bytes);
}

// Zero if it is unknown.
size_t CountOpenFiles() {
  constexpr char kFolder[] = "/proc/self/fd";
  // Since Linux 6.2 the folder's size is the count, which avoids listing each connection.
  struct stat folder = {};
  if (stat(kFolder, &folder) == 0 && folder.st_size > 0) return static_cast<size_t>(folder.st_size);
  size_t count = 0;
  std::error_code error;
  for (std::filesystem::directory_iterator it(kFolder, error), end; !error && it != end;
       it.increment(error)) {
    ++count;
  }
  return count;
}

}  // namespace

void AddProcessMetrics(MetricList& list) {
  if (rusage usage = {}; getrusage(RUSAGE_SELF, &usage) == 0) {
    list.Counter("process_cpu_seconds_total", "User and system CPU time.")
        .Add(absl::ToDoubleSeconds(absl::DurationFromTimeval(usage.ru_utime) +
                                   absl::DurationFromTimeval(usage.ru_stime)));
  }
  AddMemory(list);
  if (const size_t files = CountOpenFiles(); files > 0) {
    list.Gauge("process_open_fds", "Open file descriptors.").Add(static_cast<double>(files));
  }
  if (rlimit limit = {}; getrlimit(RLIMIT_NOFILE, &limit) == 0) {
    list.Gauge("process_max_fds", "Limit on open file descriptors.")
        .Add(static_cast<double>(limit.rlim_cur));
  }
}

}  // namespace holdfast::server
