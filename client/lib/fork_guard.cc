// SPDX-License-Identifier: Apache-2.0
#include "client/lib/fork_guard.h"

#include <pthread.h>

#include <atomic>
#include <cstdlib>
#include <utility>

#include "absl/strings/numbers.h"

namespace holdfast::client {
namespace {

std::atomic<uint64_t> forks = 0;  // between the first process and this one
std::atomic<int64_t> grpc_uses = 0;
std::atomic<bool> grpc_inherited = false;

void NoteForkInChild() {
  ++forks;
  if (grpc_uses > 0) grpc_inherited = true;
}

}  // namespace

ForkGuard::ForkGuard() : generation_(forks) {
  [[maybe_unused]] static const int registered = pthread_atfork(nullptr, nullptr, NoteForkInChild);
}

bool ForkGuard::inherited() const { return generation_ != forks; }

GrpcUse::GrpcUse() { ++grpc_uses; }
GrpcUse::~GrpcUse() { --grpc_uses; }

bool GrpcUse::WasInherited() {
  if (!grpc_inherited) return false;
  const char* const setting = std::getenv("GRPC_ENABLE_FORK_SUPPORT");
  bool supported = false;
  return setting == nullptr || !absl::SimpleAtob(setting, &supported) || !supported;
}

void Leak(std::shared_ptr<void> inherited) {
  // A union does not destroy its member.
  union Forgotten {
    std::shared_ptr<void> pointer;
    ~Forgotten() {}  // NOLINT(modernize-use-equals-default): that would be deleted
  };
  [[maybe_unused]] const Forgotten forgotten{std::move(inherited)};
}

absl::Status ForkError() {
  return absl::FailedPreconditionError(
      "locks and clients do not survive fork, and neither does gRPC: create the first client after "
      "the fork, or call exec");
}

}  // namespace holdfast::client
