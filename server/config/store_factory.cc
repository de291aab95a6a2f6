// SPDX-License-Identifier: Apache-2.0
#include "server/config/store_factory.h"

#include <algorithm>
#include <cstdlib>
#include <cstring>
#include <iterator>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "build_features.h"
#include "server/process/log.h"
#include "src/base/edit_distance.h"
#include "src/base/status.h"
#include "src/store/etcd/diagnosis/etcd_diagnosis.h"
#include "src/store/etcd/etcd_service.h"
#include "src/store/etcd/etcd_url.h"
#include "src/store/memory/memory_diagnosis.h"
#include "src/store/memory/memory_store.h"
#include "src/store/postgres/postgres_diagnosis.h"
#include "src/store/postgres/postgres_service.h"
#include "src/store/postgres/postgres_url.h"
#include "src/store/postgres/schema.h"
#include "src/store/redis/diagnosis/redis_diagnosis.h"
#include "src/store/redis/factory.h"
#include "src/store/redis/net/redis_url.h"
#include "src/store/redlock/redlock_store.h"
#include "src/store/versioned/versioned_store.h"
#include "src/store/zookeeper/diagnosis/zookeeper_diagnosis.h"
#include "src/store/zookeeper/zookeeper_service.h"
#include "src/store/zookeeper/zookeeper_url.h"

namespace holdfast::server {
namespace {

constexpr size_t kLongestScheme = 64;  // of what is looked at for advice

// What a store that was left out of the build would need must not be linked.
constexpr bool kWithRedis = HOLDFAST_WITH_REDIS;
constexpr bool kWithRedisTls = HOLDFAST_WITH_REDIS_TLS;
constexpr bool kWithZooKeeper = HOLDFAST_WITH_ZOOKEEPER;
constexpr bool kWithPostgres = HOLDFAST_WITH_POSTGRES;

absl::Status LeftOut(absl::string_view part, absl::string_view library) {
  return absl::InvalidArgumentError(
      absl::StrCat("this holdfastd was built without ", part, ", because ", library,
                   " was missing; the release archive and the Debian build have every store"));
}

absl::StatusOr<redis::RedisUrl> ParseRedis(absl::string_view url) {
  if constexpr (!kWithRedis) {
    return LeftOut("the Redis store", "hiredis 1.2");
  } else {
    if (!kWithRedisTls && absl::StartsWith(url, "rediss")) {
      return LeftOut("TLS to Redis", "hiredis_ssl");
    }
    return redis::ParseRedisUrl(url);
  }
}

absl::StatusOr<zookeeper::ZooKeeperUrl> ParseZooKeeper(absl::string_view url) {
  if constexpr (kWithZooKeeper) return zookeeper::ParseZooKeeperUrl(url);
  return LeftOut("the ZooKeeper store", "libzookeeper_st");
}

absl::StatusOr<postgres::PostgresUrl> ParsePostgres(absl::string_view url) {
  if constexpr (kWithPostgres) return postgres::ParsePostgresUrl(url);
  return LeftOut("the PostgreSQL store", "libpq");
}

std::string FromEnvironment(const char* name) {
  const char* value = std::getenv(name);
  return value == nullptr ? "" : value;
}

// The folder that the service manager made for us, or the user's own.
absl::StatusOr<std::string> DefaultStateFolder() {
  // systemd separates several with colons; ours is the first.
  const std::string managed = FromEnvironment("STATE_DIRECTORY");
  if (!managed.empty()) return managed.substr(0, managed.find(':'));
  const std::string state_home = FromEnvironment("XDG_STATE_HOME");
  if (absl::StartsWith(state_home, "/")) return absl::StrCat(state_home, "/holdfast");
  const std::string home = FromEnvironment("HOME");
  if (!home.empty()) return absl::StrCat(home, "/.local/state/holdfast");
  return absl::InvalidArgumentError(
      "memory: has no state directory, because none of STATE_DIRECTORY, XDG_STATE_HOME and HOME is "
      "set; use memory:/absolute/folder");
}

absl::StatusOr<std::string> StateFolderOf(const std::string& url) {
  const std::string folder = url.substr(url.find(':') + 1);
  return folder.empty() ? DefaultStateFolder() : folder;
}

void LogForRedis(redis::LogLevel level, absl::string_view message) {
  switch (level) {
    case redis::LogLevel::kError:
      return LogError(message);
    case redis::LogLevel::kWarn:
      return LogWarn(message);
    case redis::LogLevel::kInfo:
      return LogInfo(message);
    case redis::LogLevel::kDebug:
      return LogDebug(message);
  }
}

uint64_t RandomNumber(IdSource& ids) {
  const std::string id = ids.NewId();
  uint64_t number = 0;
  std::memcpy(&number, id.data(), sizeof(number));
  return number;
}

absl::StatusOr<std::unique_ptr<Store>> MakeMemory(const StoreOptions& options, uv_loop_s* loop,
                                                  const StoreParts& parts) {
  if (options.acked_replicas > 0) {
    return absl::InvalidArgumentError(
        "--replication=acked:N needs a Redis with replicas; the embedded store has none");
  }
  absl::StatusOr<std::string> folder = StateFolderOf(options.url);
  if (!folder.ok()) return folder.status();
  MemoryStoreOptions memory;
  memory.folder = *std::move(folder);
  memory.max_lease = options.max_lease;
  memory.no_grace = options.no_grace;
  memory.empty_means_lost = options.empty_state_grace;
  memory.clock = parts.clock;
  memory.wall_clock = parts.wall_clock;
  memory.on_cannot_write = [folder = memory.folder](const std::string& why) {
    LogError("requests are refused because the state cannot be written; check the free disk space",
             {{"folder", folder}, {"detail", why}});
  };
  return MakeMemoryStore(std::move(memory), loop);
}

absl::StatusOr<std::unique_ptr<Store>> MakeRedis(const StoreOptions& options, uv_loop_s* loop,
                                                 const StoreParts& parts) {
  RedisStoreOptions redis;
  redis.url = options.url;
  redis.prefix = options.redis_prefix;
  redis.max_lease = options.max_lease;
  redis.no_grace = options.no_grace;
  redis.acked_replicas = options.acked_replicas;
  redis.daemon_id = options.daemon_id;
  redis.random = [ids = parts.ids] { return RandomNumber(*ids); };
  redis.clock = parts.clock;
  redis.log = LogForRedis;
  if constexpr (kWithRedis) return MakeRedisStore(std::move(redis), loop);
  return ParseRedis(options.url).status();
}

// The servers of a Redlock, which are Redis servers without replicas.
absl::StatusOr<std::vector<redis::RedisUrl>> ParseRedlock(absl::string_view url) {
  std::vector<redis::RedisUrl> servers;
  absl::flat_hash_set<std::string> seen;
  for (const absl::string_view one : ServersOfRedlock(url)) {
    const absl::string_view scheme = one.substr(0, one.find(':'));
    if (scheme != "redis" && scheme != "rediss" && scheme != "redis+unix") {
      return absl::InvalidArgumentError(
          "each server of redlock: must be a URL with redis://, rediss:// or redis+unix://");
    }
    absl::StatusOr<redis::RedisUrl> server = ParseRedis(one);
    if (!server.ok()) return server.status();
    // Two databases of one server fail together.
    const std::string where = absl::StrCat(server->path, server->host, ":", server->port);
    if (!seen.insert(where).second) {
      std::string name;
      if constexpr (kWithRedis) name = server->Describe();
      return absl::InvalidArgumentError(absl::StrCat("redlock: lists the server ", name,
                                                     " twice; each server has only one vote"));
    }
    servers.push_back(*std::move(server));
  }
  if (servers.size() < kMinRedlockServers || servers.size() > kMaxRedlockServers) {
    return absl::InvalidArgumentError(
        absl::StrCat("redlock: takes ", kMinRedlockServers, " to ", kMaxRedlockServers,
                     " servers, separated by commas, not ", servers.size()));
  }
  return servers;
}

absl::StatusOr<std::unique_ptr<Store>> MakeRedlock(const StoreOptions& options, uv_loop_s* loop,
                                                   const StoreParts& parts) {
  if (options.acked_replicas > 0) {
    return absl::InvalidArgumentError(
        "--replication=acked:N cannot be used with redlock: its servers have no replicas, and a "
        "quorum already stores each grant");
  }
  RedlockOptions redlock;
  std::vector<std::unique_ptr<Store>> servers;
  for (const absl::string_view url : ServersOfRedlock(options.url)) {
    StoreOptions one = options;
    one.url = std::string(url);
    absl::StatusOr<std::unique_ptr<Store>> server = MakeRedis(one, loop, parts);
    if (!server.ok()) return server.status();
    servers.push_back(*std::move(server));
    redlock.databases.push_back(ParseRedis(url)->db);
  }
  redlock.no_grace = options.no_grace;
  redlock.max_lease = options.max_lease;
  redlock.random = [ids = parts.ids] { return RandomNumber(*ids); };
  redlock.clock = parts.clock;
  return MakeRedlockStore(std::move(redlock), std::move(servers), loop);
}

absl::StatusOr<std::unique_ptr<Store>> MakeOver(
    absl::StatusOr<std::unique_ptr<versioned::RecordService>> service, const StoreOptions& options,
    uv_loop_s* loop, const StoreParts& parts) {
  if (!service.ok()) return service.status();
  return MakeVersionedStore({.service = *std::move(service),
                             .clock = parts.clock,
                             .random = [ids = parts.ids] { return RandomNumber(*ids); },
                             .wall_clock = parts.wall_clock,
                             .max_lease = options.max_lease,
                             .no_grace = options.no_grace,
                             .log_error = [](const std::string& message) { LogError(message); }},
                            loop);
}

absl::StatusOr<std::unique_ptr<Store>> MakeZooKeeper(const StoreOptions& options, uv_loop_s* loop,
                                                     const StoreParts& parts) {
  if (options.acked_replicas > 0) {
    return absl::InvalidArgumentError(
        "--replication=acked:N cannot be used with zookeeper: a majority of its servers already "
        "stores each grant");
  }
  const auto random = [ids = parts.ids] { return RandomNumber(*ids); };
  absl::StatusOr<std::unique_ptr<versioned::RecordService>> service;
  if constexpr (kWithZooKeeper) {
    service = MakeZooKeeperService({.url = options.url,
                                    .clock = parts.clock,
                                    .random = random,
                                    .max_lease = options.max_lease},
                                   loop);
  }
  return MakeOver(std::move(service), options, loop, parts);
}

absl::StatusOr<std::unique_ptr<Store>> MakeEtcd(const StoreOptions& options, uv_loop_s* loop,
                                                const StoreParts& parts) {
  if (options.acked_replicas > 0) {
    return absl::InvalidArgumentError(
        "--replication=acked:N needs a Redis with replicas; a majority of etcd's members already "
        "stores each grant");
  }
  const auto random = [ids = parts.ids] { return RandomNumber(*ids); };
  absl::StatusOr<std::unique_ptr<versioned::RecordService>> service =
      MakeEtcdService({.url = options.url,
                       .clock = parts.clock,
                       .random = random,
                       .queue = parts.grpc,
                       .max_lease = options.max_lease},
                      loop);
  return MakeOver(std::move(service), options, loop, parts);
}

absl::StatusOr<std::unique_ptr<Store>> MakePostgres(const StoreOptions& options, uv_loop_s* loop,
                                                    const StoreParts& parts) {
  absl::StatusOr<std::unique_ptr<versioned::RecordService>> service;
  if constexpr (kWithPostgres) {
    service =
        MakePostgresService({.url = options.url,
                             .clock = parts.clock,
                             .wall_clock = parts.wall_clock,
                             .random = [ids = parts.ids] { return RandomNumber(*ids); },
                             .max_lease = options.max_lease,
                             .required_standbys = options.acked_replicas,
                             .log_info = [](const std::string& message) { LogInfo(message); },
                             .log_warning = [](const std::string& message) { LogWarn(message); }},
                            loop);
  }
  return MakeOver(std::move(service), options, loop, parts);
}

Findings DiagnoseRedisServers(const StoreOptions& options, bool info_only,
                              const ProbeTimer& timer) {
  const std::vector<redis::RedisUrl> servers = absl::StartsWith(options.url, "redlock:")
                                                   ? *ParseRedlock(options.url)
                                                   : std::vector{*ParseRedis(options.url)};
  if constexpr (kWithRedis) {
    return redis::DiagnoseRedis(servers,
                                {.prefix = options.redis_prefix,
                                 .max_lease = options.max_lease,
                                 .acked_replicas = options.acked_replicas,
                                 .info_only = info_only},
                                timer);
  }
  return {};
}

bool IsFolderOrNothing(absl::string_view rest) { return rest.empty() || rest.front() == '/'; }
bool IsServer(absl::string_view rest) { return absl::StartsWith(rest, "//") && rest.size() > 2; }
bool IsServerOrDefault(absl::string_view rest) { return absl::StartsWith(rest, "//"); }
bool IsList(absl::string_view rest) { return !rest.empty(); }
bool IsSocket(absl::string_view rest) { return absl::StartsWith(rest, "//") && rest.size() > 3; }

struct StoreScheme {
  absl::string_view name;                // what a URL begins with, before the colon
  absl::string_view form;                // what to type
  bool (*fits)(absl::string_view rest);  // what stands behind the colon
  decltype(&MakeMemory) make;
};

constexpr StoreScheme kSchemes[] = {
    {"memory", "memory:, memory:/absolute/folder", IsFolderOrNothing, MakeMemory},
    {"redis", "redis://HOST:PORT/DB", IsServer, MakeRedis},
    {"rediss", "rediss://HOST:PORT/DB", IsServer, MakeRedis},
    {"redis+unix", "redis+unix:///path/to/socket", IsSocket, MakeRedis},
    {"redis+sentinel", "redis+sentinel://HOST:PORT,HOST:PORT/NAME/DB", IsServer, MakeRedis},
    {"rediss+sentinel", "rediss+sentinel://HOST:PORT,HOST:PORT/NAME/DB", IsServer, MakeRedis},
    {"redis+cluster", "redis+cluster://HOST:PORT,HOST:PORT/", IsServer, MakeRedis},
    {"rediss+cluster", "rediss+cluster://HOST:PORT,HOST:PORT/", IsServer, MakeRedis},
    {"redlock", "redlock:redis://HOST,redis://HOST,redis://HOST", IsList, MakeRedlock},
    {"zookeeper", "zookeeper://HOST:PORT,HOST:PORT/PATH", IsServer, MakeZooKeeper},
    {"etcd", "etcd://HOST:PORT,HOST:PORT/PREFIX", IsServer, MakeEtcd},
    {"etcds", "etcds://HOST:PORT,HOST:PORT/PREFIX", IsServer, MakeEtcd},
    {"postgresql", "postgresql://USER@HOST:PORT/DATABASE", IsServerOrDefault, MakePostgres},
    {"postgres", "postgres://USER@HOST:PORT/DATABASE", IsServerOrDefault, MakePostgres},
};

absl::string_view SchemeOf(absl::string_view url) { return url.substr(0, url.find(':')); }

const StoreScheme* FindScheme(absl::string_view name) {
  const auto* const found = std::find_if(std::begin(kSchemes), std::end(kSchemes),
                                         [&](const auto& scheme) { return scheme.name == name; });
  return found == std::end(kSchemes) ? nullptr : found;
}

// All forms, and `why` in brackets.
std::string WhatIsAllowed(absl::string_view why) {
  std::vector<absl::string_view> forms;
  for (const StoreScheme& scheme : kSchemes) forms.push_back(scheme.form);
  const absl::string_view last = forms.back();
  forms.pop_back();
  return absl::StrCat("expected ", absl::StrJoin(forms, ", "), " or ", last,
                      why.empty() ? "" : " (", why, why.empty() ? "" : ")");
}

std::string NearestScheme(absl::string_view name) {
  const StoreScheme* nearest = nullptr;
  size_t least = 1 + std::max<size_t>(2, name.size() / 3);  // further away nothing was meant
  for (const StoreScheme& scheme : kSchemes) {
    const size_t distance = EditDistance(name.substr(0, kLongestScheme), scheme.name);
    if (distance >= least) continue;
    nearest = &scheme;
    least = distance;
  }
  return nearest == nullptr ? "" : absl::StrCat("did you mean ", nearest->name, ":?");
}

}  // namespace

std::vector<absl::string_view> StoreSchemes() {
  std::vector<absl::string_view> names;
  for (const StoreScheme& scheme : kSchemes) names.push_back(scheme.name);
  return names;
}

absl::Status CheckStoreUrl(absl::string_view url) {
  const absl::string_view name = SchemeOf(url);
  const StoreScheme* const scheme = FindScheme(name);
  if (scheme == nullptr) return absl::InvalidArgumentError(WhatIsAllowed(NearestScheme(name)));
  const bool fits = name.size() < url.size() && scheme->fits(url.substr(name.size() + 1));
  if (!fits) return absl::InvalidArgumentError(WhatIsAllowed(""));
  if (scheme->make == MakeRedlock) return ParseRedlock(url).status();
  if (scheme->make == MakeZooKeeper) return ParseZooKeeper(url).status();
  if (scheme->make == MakeEtcd) return etcd::ParseEtcdUrl(url).status();
  if (scheme->make == MakePostgres) return ParsePostgres(url).status();
  return scheme->make == MakeRedis ? ParseRedis(url).status() : absl::OkStatus();
}

absl::StatusOr<std::unique_ptr<Store>> MakeStore(const StoreOptions& options, uv_loop_s* loop,
                                                 const StoreParts& parts) {
  absl::Status valid = CheckStoreUrl(options.url);
  if (!valid.ok()) return valid;
  return FindScheme(SchemeOf(options.url))->make(options, loop, parts);
}

// The store was made from the same URL, so parsing it cannot fail.
Findings DiagnoseStore(const StoreOptions& options, const ProbeTimer& timer) {
  const std::string& url = options.url;
  const auto make = FindScheme(SchemeOf(url))->make;
  if (make == MakeMemory)
    return DiagnoseStateFolder(*StateFolderOf(url), options.empty_state_grace);
  if (make == MakeEtcd) return etcd::DiagnoseEtcd(*etcd::ParseEtcdUrl(url), timer);
  if constexpr (kWithZooKeeper) {
    if (make == MakeZooKeeper) return zookeeper::DiagnoseZooKeeper(*ParseZooKeeper(url), timer);
  }
  if constexpr (kWithPostgres) {
    if (make == MakePostgres) {
      return postgres::DiagnosePostgres(*ParsePostgres(url), options.acked_replicas, timer);
    }
  }
  return DiagnoseRedisServers(options, /*info_only=*/false, timer);
}

absl::StatusOr<std::string> SchemaOfStore(absl::string_view url) {
  const bool names_one = FindScheme(SchemeOf(url))->make == MakePostgres;
  const absl::StatusOr<postgres::PostgresUrl> parsed =
      ParsePostgres(names_one ? url : "postgresql://");
  if constexpr (kWithPostgres) {
    if (parsed.ok()) return postgres::SchemaScript(parsed->schema);
  }
  return parsed.status();
}

std::vector<StoreFiles> FilesOfStore(absl::string_view url) {
  const auto files_of = [](const auto& parsed) {
    return StoreFiles{parsed.ca_file, parsed.cert_file, parsed.key_file, parsed.user_file,
                      parsed.password_file};
  };
  const auto make = FindScheme(SchemeOf(url))->make;
  std::vector<StoreFiles> files;
  if (make == MakeRedis) files.push_back(files_of(*ParseRedis(url)));
  if (make == MakeEtcd) files.push_back(files_of(*etcd::ParseEtcdUrl(url)));
  if (make == MakeRedlock)
    std::ranges::transform(*ParseRedlock(url), std::back_inserter(files), files_of);
  if (make == MakeZooKeeper) {
    const auto parsed = ParseZooKeeper(url);
    files.push_back({"", "", "", parsed->user_file, parsed->password_file});
  }
  if (make == MakePostgres) {
    postgres::PostgresUrl parsed = *ParsePostgres(url);
    const std::string ca = parsed.parameters["sslrootcert"];
    const bool encrypted = parsed.parameters.contains("sslpassword");
    files.push_back({ca == "system" ? "" : ca, parsed.parameters["sslcert"],
                     encrypted ? "" : parsed.parameters["sslkey"], parsed.user_file,
                     parsed.password_file});
  }
  return files;
}

Findings DiagnoseEviction(const StoreOptions& options, const ProbeTimer& timer) {
  const auto make = FindScheme(SchemeOf(options.url))->make;
  if (make != MakeRedis && make != MakeRedlock) return {};
  Findings findings = DiagnoseRedisServers(options, /*info_only=*/true, timer);
  std::erase_if(findings, [](const Finding& one) { return one.check != "redis-eviction-policy"; });
  return findings;
}

}  // namespace holdfast::server
