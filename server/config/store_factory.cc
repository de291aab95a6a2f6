// SPDX-License-Identifier: Apache-2.0
#include "server/config/store_factory.h"

#include <algorithm>
#include <cstdlib>
#include <cstring>
#include <initializer_list>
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
  redis.uses_roster = options.uses_roster;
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
  RedlockOptions redlock;
  std::vector<std::unique_ptr<Store>> servers;
  for (const absl::string_view url : ServersOfRedlock(options.url)) {
    StoreOptions one = options;
    one.url = std::string(url);
    one.uses_roster = false;  // the other servers go on granting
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
                             .log_warning = [](const std::string& message) { LogWarn(message); },
                             .uses_roster = options.uses_roster},
                            loop);
  }
  return MakeOver(std::move(service), options, loop, parts);
}

// ---- Diagnoses and files. The URL has passed CheckStoreUrl, so parsing it cannot fail.

Findings DiagnoseMemory(const StoreOptions& options, const ProbeTimer& /*timer*/) {
  return DiagnoseStateFolder(*StateFolderOf(options.url), options.empty_state_grace);
}

// One, or those of a Redlock.
std::vector<redis::RedisUrl> RedisServersOf(absl::string_view url) {
  return absl::StartsWith(url, "redlock:") ? *ParseRedlock(url) : std::vector{*ParseRedis(url)};
}

Findings DiagnoseRedisServers(const StoreOptions& options, bool info_only,
                              const ProbeTimer& timer) {
  if constexpr (kWithRedis) {
    return redis::DiagnoseRedis(RedisServersOf(options.url),
                                {.prefix = options.redis_prefix,
                                 .max_lease = options.max_lease,
                                 .acked_replicas = options.acked_replicas,
                                 .session_lease = options.session_lease,
                                 .info_only = info_only},
                                timer);
  }
  return {};
}

Findings DiagnoseRedis(const StoreOptions& options, const ProbeTimer& timer) {
  return DiagnoseRedisServers(options, /*info_only=*/false, timer);
}

Findings DiagnoseRedisAtStart(const StoreOptions& options, const ProbeTimer& timer) {
  Findings findings = DiagnoseRedisServers(options, /*info_only=*/true, timer);
  std::erase_if(findings, [](const Finding& one) {
    return one.check != "redis-eviction-policy" && one.check != "redis-failover-time";
  });
  return findings;
}

Findings DiagnoseZooKeeper(const StoreOptions& options, const ProbeTimer& timer) {
  if constexpr (kWithZooKeeper) {
    return zookeeper::DiagnoseZooKeeper(*ParseZooKeeper(options.url), timer);
  }
  return {};
}

Findings DiagnoseEtcd(const StoreOptions& options, const ProbeTimer& timer) {
  return etcd::DiagnoseEtcd(*etcd::ParseEtcdUrl(options.url), timer);
}

Findings DiagnosePostgres(const StoreOptions& options, const ProbeTimer& timer) {
  if constexpr (kWithPostgres) {
    return postgres::DiagnosePostgres(*ParsePostgres(options.url), options.acked_replicas, timer);
  }
  return {};
}

Findings NoFindings(const StoreOptions& /*options*/, const ProbeTimer& /*timer*/) { return {}; }

template <typename Url>
StoreFiles FilesIn(const Url& url) {
  return {url.ca_file, url.cert_file, url.key_file, url.user_file, url.password_file};
}

std::vector<StoreFiles> NoFiles(absl::string_view /*url*/) { return {}; }

std::vector<StoreFiles> FilesOfRedis(absl::string_view url) {
  std::vector<StoreFiles> files;
  for (const redis::RedisUrl& server : RedisServersOf(url)) files.push_back(FilesIn(server));
  return files;
}

std::vector<StoreFiles> FilesOfZooKeeper(absl::string_view url) {
  const auto parsed = ParseZooKeeper(url);
  return {{"", "", "", parsed->user_file, parsed->password_file}};
}

std::vector<StoreFiles> FilesOfEtcd(absl::string_view url) {
  return {FilesIn(*etcd::ParseEtcdUrl(url))};
}

std::vector<StoreFiles> FilesOfPostgres(absl::string_view url) {
  postgres::PostgresUrl parsed = *ParsePostgres(url);
  const std::string ca = parsed.parameters["sslrootcert"];
  const bool encrypted = parsed.parameters.contains("sslpassword");
  return {{ca == "system" ? "" : ca, parsed.parameters["sslcert"],
           encrypted ? "" : parsed.parameters["sslkey"], parsed.user_file, parsed.password_file}};
}

// ---- The table

bool IsFolderOrNothing(absl::string_view rest) { return rest.empty() || rest.front() == '/'; }
bool IsServer(absl::string_view rest) { return absl::StartsWith(rest, "//") && rest.size() > 2; }
bool IsServerOrDefault(absl::string_view rest) { return absl::StartsWith(rest, "//"); }
bool IsList(absl::string_view rest) { return !rest.empty(); }
bool IsSocket(absl::string_view rest) { return absl::StartsWith(rest, "//") && rest.size() > 3; }

struct StoreScheme {
  absl::string_view name;                // what a URL begins with, before the colon
  absl::string_view form;                // what to type
  bool (*fits)(absl::string_view rest);  // what stands behind the colon
};

template <auto kParse>
absl::Status CheckWith(absl::string_view url) {
  return kParse(url).status();
}

absl::Status NoCheck(absl::string_view /*url*/) { return absl::OkStatus(); }

// The members are references, so a row that lacks one does not compile.
struct StoreKind {
  std::initializer_list<StoreScheme> schemes;
  decltype(CheckStoreUrl)& check_url;  // of a URL that fits one of the schemes
  decltype(MakeStore)& make;
  decltype(DiagnoseStore)& diagnose;
  decltype(DiagnoseAtStart)& diagnose_at_start;
  decltype(FilesOfStore)& files;
  absl::string_view why_not_acked = {};  // empty: it supports --replication=acked:N
};

// clang-format off
const StoreKind kStores[] = {
    {{{"memory", "memory:, memory:/absolute/folder", IsFolderOrNothing}},
     NoCheck, MakeMemory, DiagnoseMemory, NoFindings, NoFiles,
     "needs a Redis with replicas; the embedded store has none"},
    {{{"redis", "redis://HOST:PORT/DB", IsServer},
      {"rediss", "rediss://HOST:PORT/DB", IsServer},
      {"redis+unix", "redis+unix:///path/to/socket", IsSocket},
      {"redis+sentinel", "redis+sentinel://HOST:PORT,HOST:PORT/NAME/DB", IsServer},
      {"rediss+sentinel", "rediss+sentinel://HOST:PORT,HOST:PORT/NAME/DB", IsServer},
      {"redis+cluster", "redis+cluster://HOST:PORT,HOST:PORT/", IsServer},
      {"rediss+cluster", "rediss+cluster://HOST:PORT,HOST:PORT/", IsServer}},
     CheckWith<ParseRedis>, MakeRedis, DiagnoseRedis, DiagnoseRedisAtStart, FilesOfRedis},
    {{{"redlock", "redlock:redis://HOST,redis://HOST,redis://HOST", IsList}},
     CheckWith<ParseRedlock>, MakeRedlock, DiagnoseRedis, DiagnoseRedisAtStart, FilesOfRedis,
     "cannot be used with redlock: its servers have no replicas, and a quorum already stores each "
     "grant"},
    {{{"zookeeper", "zookeeper://HOST:PORT,HOST:PORT/PATH", IsServer}},
     CheckWith<ParseZooKeeper>, MakeZooKeeper, DiagnoseZooKeeper, NoFindings, FilesOfZooKeeper,
     "cannot be used with zookeeper: a majority of its servers already stores each grant"},
    {{{"etcd", "etcd://HOST:PORT,HOST:PORT/PREFIX", IsServer},
      {"etcds", "etcds://HOST:PORT,HOST:PORT/PREFIX", IsServer}},
     CheckWith<etcd::ParseEtcdUrl>, MakeEtcd, DiagnoseEtcd, NoFindings, FilesOfEtcd,
     "needs a Redis with replicas; a majority of etcd's members already stores each grant"},
    {{{"postgresql", "postgresql://USER@HOST:PORT/DATABASE", IsServerOrDefault},
      {"postgres", "postgres://USER@HOST:PORT/DATABASE", IsServerOrDefault}},
     CheckWith<ParsePostgres>, MakePostgres, DiagnosePostgres, NoFindings, FilesOfPostgres},
};
// clang-format on

absl::string_view SchemeOf(absl::string_view url) { return url.substr(0, url.find(':')); }

std::vector<StoreScheme> AllSchemes() {
  std::vector<StoreScheme> all;
  for (const StoreKind& store : kStores) all.insert(all.end(), store.schemes);
  return all;
}

// Null if the URL's scheme is unknown.
const StoreKind* FindStore(absl::string_view url) {
  const auto* const found = std::ranges::find_if(kStores, [url](const StoreKind& store) {
    return std::ranges::count(store.schemes, SchemeOf(url), &StoreScheme::name) > 0;
  });
  return found == std::end(kStores) ? nullptr : found;
}

// All forms, and `why` in brackets.
std::string WhatIsAllowed(absl::string_view why) {
  std::vector<absl::string_view> forms;
  for (const StoreScheme& scheme : AllSchemes()) forms.push_back(scheme.form);
  const absl::string_view last = forms.back();
  forms.pop_back();
  return absl::StrCat("expected ", absl::StrJoin(forms, ", "), " or ", last,
                      why.empty() ? "" : " (", why, why.empty() ? "" : ")");
}

std::string NearestScheme(absl::string_view name) {
  absl::string_view nearest;
  size_t least = 1 + std::max<size_t>(2, name.size() / 3);  // further away nothing was meant
  for (const StoreScheme& scheme : AllSchemes()) {
    const size_t distance = EditDistance(name.substr(0, kLongestScheme), scheme.name);
    if (distance >= least) continue;
    nearest = scheme.name;
    least = distance;
  }
  return nearest.empty() ? "" : absl::StrCat("did you mean ", nearest, ":?");
}

}  // namespace

std::vector<absl::string_view> StoreSchemes() {
  std::vector<absl::string_view> names;
  for (const StoreScheme& scheme : AllSchemes()) names.push_back(scheme.name);
  return names;
}

absl::Status CheckStoreUrl(absl::string_view url) {
  const absl::string_view name = SchemeOf(url);
  const StoreKind* const store = FindStore(url);
  if (store == nullptr) return absl::InvalidArgumentError(WhatIsAllowed(NearestScheme(name)));
  const StoreScheme& scheme = *std::ranges::find(store->schemes, name, &StoreScheme::name);
  const bool fits = name.size() < url.size() && scheme.fits(url.substr(name.size() + 1));
  return fits ? store->check_url(url) : absl::InvalidArgumentError(WhatIsAllowed(""));
}

absl::Status CheckStoreOptions(const StoreOptions& options) {
  if (absl::Status valid = CheckStoreUrl(options.url); !valid.ok()) return valid;
  const absl::string_view why_not_acked = FindStore(options.url)->why_not_acked;
  if (options.acked_replicas > 0 && !why_not_acked.empty()) {
    return absl::InvalidArgumentError(absl::StrCat("--replication=acked:N ", why_not_acked));
  }
  // Redis uses the first hash tag of a key, which must be the lock's own.
  if (absl::EndsWith(SchemeOf(options.url), "+cluster") &&
      absl::StrContains(options.redis_prefix, '{')) {
    return Fail(Reason::kInvalidField, "redis-prefix",
                "a prefix cannot have a hash tag with redis+cluster://; remove the braces");
  }
  return absl::OkStatus();
}

absl::StatusOr<std::unique_ptr<Store>> MakeStore(const StoreOptions& options, uv_loop_s* loop,
                                                 const StoreParts& parts) {
  absl::Status valid = CheckStoreOptions(options);
  if (!valid.ok()) return valid;
  return FindStore(options.url)->make(options, loop, parts);
}

Findings DiagnoseStore(const StoreOptions& options, const ProbeTimer& timer) {
  return FindStore(options.url)->diagnose(options, timer);
}

absl::StatusOr<std::string> SchemaOfStore(absl::string_view url) {
  const bool names_one = FindStore(url) == FindStore("postgresql:");
  const absl::StatusOr<postgres::PostgresUrl> parsed =
      ParsePostgres(names_one ? url : "postgresql://");
  if constexpr (kWithPostgres) {
    if (parsed.ok()) return postgres::SchemaScript(parsed->schema);
  }
  return parsed.status();
}

std::vector<StoreFiles> FilesOfStore(absl::string_view url) { return FindStore(url)->files(url); }

Findings DiagnoseAtStart(const StoreOptions& options, const ProbeTimer& timer) {
  return FindStore(options.url)->diagnose_at_start(options, timer);
}

}  // namespace holdfast::server
