// SPDX-License-Identifier: Apache-2.0
//
// From --store=URL to a store: the only place that knows which stores there are. Each has a row in
// the table kStores of store_factory.cc.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "src/base/clock.h"
#include "src/base/grpc_queue.h"
#include "src/base/ids.h"
#include "src/store/diagnosis.h"
#include "src/store/store.h"

struct uv_loop_s;

namespace holdfast::server {

struct StoreOptions {
  std::string url;
  std::string redis_prefix;
  absl::Duration max_lease;
  bool no_grace = false;           // nobody holds locks on it: skip the grace period at start
  bool empty_state_grace = false;  // an embedded store without any state has lost it
  size_t acked_replicas = 0;       // that must have a grant before it counts
  std::string daemon_id;
  absl::Duration session_lease = {};  // for the diagnosis
  bool uses_roster = false;
};

// What stores need besides; each outlives the store.
struct StoreParts {
  const Clock* clock;
  const WallClock* wall_clock;
  IdSource* ids;
  GrpcQueue* grpc;
};

// What the URLs of this version's stores begin with, without the colon.
std::vector<absl::string_view> StoreSchemes();

// Whether a URL names a store that this version has, in a form that it understands. The message
// lists what is allowed, names the nearest where the scheme is unknown, and shows no password.
absl::Status CheckStoreUrl(absl::string_view url);

// CheckStoreUrl, and whether that store supports the other options. It reads and connects nothing.
absl::Status CheckStoreOptions(const StoreOptions& options);

// The URLs in "redlock:URL,URL,URL".
std::vector<absl::string_view> ServersOfRedlock(absl::string_view url);

// The URL without its secrets: "redis://user:***@host:6379/0".
std::string MaskStoreUrl(absl::string_view url);

// Makes the store on `loop`, which must outlive it and whose thread then owns it. Nothing is
// connected or read before Store::Start.
absl::StatusOr<std::unique_ptr<Store>> MakeStore(const StoreOptions& options, uv_loop_s* loop,
                                                 const StoreParts& parts);

// The SQL that creates the PostgreSQL store's schema: the one that `url` names, or else the
// default. The URL has passed CheckStoreUrl.
absl::StatusOr<std::string> SchemaOfStore(absl::string_view url);

// The files that a store reads again for each connection. An empty path is not used.
struct StoreFiles {
  std::string ca;
  std::string certificate;
  std::string key;
  std::string user;
  std::string password;
};
// One for each server of a Redlock, else at most one. The URL has passed CheckStoreUrl.
std::vector<StoreFiles> FilesOfStore(absl::string_view url);

// Runs the store's read-only checks, and blocks until they are done. Any thread.
Findings DiagnoseStore(const StoreOptions& options, const ProbeTimer& timer);

// Of those checks only the ones for settings that cost holders their locks. It asks as
// little as it can, and nothing of a store that has no such setting.
Findings DiagnoseAtStart(const StoreOptions& options, const ProbeTimer& timer);

}  // namespace holdfast::server
