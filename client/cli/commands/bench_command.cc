// SPDX-License-Identifier: Apache-2.0
//
// bench: how fast the daemon is that the user has, with the store that it has.
#include <grpcpp/version_info.h>
#include <nlohmann/json.hpp>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "client/cli/commands/commands.h"
#include "client/cli/commands/pair_load.h"
#include "client/cli/common/connection.h"
#include "client/cli/common/exit_codes.h"
#include "client/cli/common/report.h"
#include "src/base/grpc_polling.h"

namespace holdfast::cli {

int Execute(const GlobalOptions& global, const BenchOptions& options) {
  ReadGrpcOnWaitingThreads(GRPC_CPP_VERSION_MINOR);
  const Report report(global);
  std::string address;
  const auto channel = ConnectToServing(global, &address);
  if (!channel.ok()) return report.Failure(channel.status());
  const auto figures = PairLoad(*channel, global.ns).Run(absl::Seconds(options.seconds));
  if (!figures.ok()) return report.Failure(figures.status());
  const size_t count = figures->alone.size();
  const int64_t half = absl::ToInt64Microseconds(figures->alone[count / 2]);
  const int64_t most = absl::ToInt64Microseconds(figures->alone[count * 99 / 100]);
  report.Answer({{"address", address},
                 {"pair_p50_us", half},
                 {"pair_p99_us", most},
                 {"in_flight", kPairsAtOnce},
                 {"pairs_per_second", static_cast<int64_t>(figures->per_second)}},
                absl::StrFormat("acquire and release, one at a time: %d us (p50), %d us (p99)\n"
                                "with %d in flight: %.0f pairs a second\n",
                                half, most, kPairsAtOnce, figures->per_second));
  return kExitOk;
}

}  // namespace holdfast::cli
