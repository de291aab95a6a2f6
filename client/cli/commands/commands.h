// SPDX-License-Identifier: Apache-2.0
//
// The commands. Each does what its options say and answers the exit code.
#pragma once

#include "client/cli/common/options.h"

namespace holdfast::cli {

int Execute(const GlobalOptions& global, const RunOptions& options);
int Execute(const GlobalOptions& global, const AcquireOptions& options);
int Execute(const GlobalOptions& global, const RenewOptions& options);
int Execute(const GlobalOptions& global, const ReleaseOptions& options);
int Execute(const GlobalOptions& global, const HoldOptions& options);
int Execute(const GlobalOptions& global, const CheckOptions& options);
int Execute(const GlobalOptions& global, const ReleaseHeldOptions& options);
int Execute(const GlobalOptions& global, const InspectOptions& options);
int Execute(const GlobalOptions& global, const ListOptions& options);
int Execute(const GlobalOptions& global, const WatchOptions& options);
int Execute(const GlobalOptions& global, const TopOptions& options);
int Execute(const GlobalOptions& global, const DoctorOptions& options);
int Execute(const GlobalOptions& global, const CompletionOptions& options);
int Execute(const GlobalOptions& global, const PingOptions& options);
int Execute(const GlobalOptions& global, const WhoAmIOptions& options);
int Execute(const GlobalOptions& global, const BenchOptions& options);
int Execute(const GlobalOptions& global, const CheckTokenOptions& options);
int Execute(const GlobalOptions& global, const DaemonsOptions& options);
int Execute(const GlobalOptions& global, const SessionsOptions& options);
int Execute(const GlobalOptions& global, const CloseSessionOptions& options);
int Execute(const GlobalOptions& global, const DrainOptions& options);
int Execute(const GlobalOptions& global, const EndGraceOptions& options);
int Execute(const GlobalOptions& global, const ForceReleaseOptions& options);

// For a command line that was refused. If it is that of a `hold`, its job's `release` frees
// nothing.
void NoteRefusedHold(const std::vector<std::string>& arguments);

}  // namespace holdfast::cli
