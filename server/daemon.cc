// SPDX-License-Identifier: Apache-2.0
#include "server/daemon.h"

#include <grpc/grpc.h>
#include <sysexits.h>

#include <atomic>
#include <cstdio>
#include <filesystem>
#include <future>
#include <mutex>
#include <optional>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "server/access/access_control.h"
#include "server/access/policy_file.h"
#include "server/admin/admin_endpoint.h"
#include "server/admin/startup_wait.h"
#include "server/config/reload.h"
#include "server/config/store_factory.h"
#include "server/config/tls_files.h"
#include "server/diagnosis/doctor.h"
#include "server/fleet/fleet.h"
#include "server/fleet/own_info.h"
#include "server/front/front.h"
#include "server/front/store_identity.h"
#include "server/grpc/connections.h"
#include "server/grpc_server.h"
#include "server/http/api.h"
#include "server/loop/engine_loop.h"
#include "server/loop/grpc_thread.h"
#include "server/loop/loop_snapshot.h"
#include "server/metrics/monitor.h"
#include "server/net/exposure.h"
#include "server/net/listeners.h"
#include "server/process/log.h"
#include "server/process/open_files.h"
#include "server/process/random_ids.h"
#include "server/process/repeater.h"
#include "server/process/signals.h"
#include "server/process/systemd.h"
#include "src/base/clock.h"
#include "src/base/durations.h"
#include "src/base/version.h"

namespace holdfast::server {
namespace {

constexpr uint64_t kFewOpenFiles = 4096;
// For clients to take in the end of their streams, once everything is given back.
constexpr absl::Duration kStreamsEndWithin = absl::Seconds(1);
// For the store to take the last heartbeat and the losses of the drain.
constexpr std::chrono::milliseconds kSignOffWithin{500};
// In addition, for the end of a sidecar's job. That takes several round trips.
constexpr std::chrono::milliseconds kJobsWrittenWithin{2500};
constexpr absl::Duration kDefaultStoreCheck = absl::Seconds(30);
constexpr std::chrono::milliseconds kStoreCheckPoll{50};

// 0 means "none" to people, infinity to the engine.
absl::Duration MaxHoldOf(const Options& options) {
  return options.default_max_hold == absl::ZeroDuration() ? absl::InfiniteDuration()
                                                          : options.default_max_hold;
}

engine::EngineOptions EngineOptionsOf(const Options& options, const std::string& daemon_id,
                                      std::shared_ptr<const Policy> policy) {
  engine::EngineOptions to;
  to.daemon_id = daemon_id;
  to.default_namespace = options.default_namespace;
  to.max_lease = options.max_lease;
  to.default_lease = options.session_lease;
  to.default_max_hold = MaxHoldOf(options);
  to.default_fifo = options.default_fifo;
  to.per_request_limits = options.per_request_limits;
  to.drain_linger = options.drain_linger;
  to.release_delays = options.release_delays;
  to.max_waiters = options.max_waiters;
  to.max_waiters_per_session = options.max_waiters_per_session;
  to.max_holds = options.max_holds;
  to.max_holds_per_session = options.max_holds_per_session;
  to.max_sessionless_holds = options.max_sessionless_holds;
  to.policy = std::move(policy);
  return to;
}

bool IsOpenToAll(const Options& options, const TlsFiles* tls) {
  return options.policy.empty() && (tls == nullptr || !tls->requires_clients());
}

void WarnIfOpenToAll(const std::vector<ListenSocket>& sockets, const Options& options,
                     const TlsFiles* tls) {
  if (!IsOpenToAll(options, tls)) return;
  for (const ListenSocket& socket : sockets) {
    if (!IsExposed(socket)) continue;
    LogWarn(
        "listening beyond loopback without authentication: anyone who can connect can take or "
        "force-release any lock and drain the daemon; set --policy or --tls-client-ca",
        {{"address", socket.address()}});
  }
}

StoreOptions StoreOptionsOf(const Options& options, const std::string& daemon_id) {
  return {options.store, options.redis_prefix, options.max_lease, options.no_grace,
          options.empty_state_grace, options.acked_replicas, daemon_id,
          std::min(options.session_lease, options.max_lease),
          // No daemon knows which release delays are running.
          options.roster && options.release_delays.empty()};
}

// Where it serves, and what to try next. Parsed by nobody but for the `serving:`, `admin:` and
// `http:` lines.
void PrintHello(const std::vector<std::string>& addresses, const std::string& store,
                const std::optional<std::string>& store_error, const std::string& program,
                bool has_tls, const AdminEndpoint* admin, const HttpApi* http) {
  const size_t slash = program.rfind('/');
  std::string command =
      slash == std::string::npos ? "holdfast" : absl::StrCat(program.substr(0, slash), "/holdfast");
  if (addresses.front() != Options().listen.front()) {
    absl::StrAppend(&command, " --address=", addresses.front());
  }
  if (has_tls && !absl::StartsWith(addresses.front(), "unix:")) {
    absl::StrAppend(&command, " --tls-ca=FILE");
  }
  std::string text;
  for (const std::string& address : addresses) absl::StrAppend(&text, "serving: ", address, "\n");
  if (admin != nullptr) absl::StrAppend(&text, "admin: http://", admin->address(), "\n");
  if (http != nullptr) absl::StrAppend(&text, "http: ", http->url(), "\n");
  absl::StrAppend(&text, "holdfastd ", Version(), store_error ? " listens on " : " serves on ",
                  absl::StrJoin(addresses, " and "), ", store ", store, "\n");
  if (store_error.has_value()) {
    absl::StrAppend(&text, "It grants no locks until it can use the store",
                    store_error->empty() ? "" : ": ", *store_error, "\n");
  } else {
    absl::StrAppend(&text, "Try:  ", command, " run demo -- sh -c 'echo token $HOLDFAST_TOKEN'\n",
                    "      ", command, " inspect demo\n");
  }
  std::fputs(text.c_str(), stdout);
  std::fflush(stdout);
}

// The parts, in the order in which they are started; they end the other way round.
class Daemon {
 public:
  Daemon(const Options& options, std::function<absl::StatusOr<Options>()> load,
         PolicyFile* policy_file, const std::shared_ptr<const Policy>& policy);
  int Run(const std::string& program);

 private:
  absl::Status StartLoop();
  void StopLoop();
  absl::Status Start();
  absl::Status StartHttp();
  // --check-store. Returns the exit code.
  int CheckStore();
  std::unique_ptr<Fleet> MakeFleet(uv_loop_s* loop, Directory& directory,
                                   const engine::Engine& engine) const;
  void SignOff();
  void StartWatchdog();
  void OnServing(bool serving);
  void OnRoutable(bool routable);
  void StartDrain(absl::Duration limit);
  void WatchPolicy();
  PolicyFile::Apply PolicySetter();

  const Options& options_;
  const std::function<absl::StatusOr<Options>()> load_;
  PolicyFile& policy_file_;
  AccessControl access_;
  std::unique_ptr<TlsFiles> tls_;  // null: all is plain
  std::atomic<bool> started_{false};
  MachineClock clock_;
  MachineWallClock wall_clock_;
  RandomIds ids_;
  const std::string id_ = engine::NewDaemonId(ids_);
  NewsBytes news_;
  StoreIdentity store_identity_;
  // Made by Start(), as are grpc_ and bulk_: they have threads, which come after that of the
  // signals.
  std::optional<Connections> connections_;
  std::promise<engine::DrainDone> drained_;
  std::promise<std::optional<std::string>> store_error_;  // at the end of Start()
  EngineLoop loop_;
  std::optional<GrpcThread> grpc_;
  Front front_;
  std::optional<FileChecks> files_;
  std::optional<Doctor> doctor_;
  std::optional<BulkThread> bulk_;  // ends first: what it takes in is posted to the loop

  // The loop's thread reports before and while the server is there.
  std::mutex mutex_;
  bool serving_ = false;                  // guarded by mutex_
  bool routable_ = false;                 // guarded by mutex_
  GrpcServer* health_ = nullptr;          // guarded by mutex_
  std::unique_ptr<GrpcServer> server_;    // the main thread's
  std::unique_ptr<AdminEndpoint> admin_;  // null without --admin
  std::unique_ptr<HttpApi> http_;         // null without --http
  std::optional<Repeater> watchdog_;      // systemd's
  std::optional<Repeater> policy_poll_;
};

Daemon::Daemon(const Options& options, std::function<absl::StatusOr<Options>()> load,
               PolicyFile* policy_file, const std::shared_ptr<const Policy>& policy)
    : options_(options),
      load_(std::move(load)),
      policy_file_(*policy_file),
      access_(policy),
      loop_(
          EngineOptionsOf(options, id_, policy),
          [this](uv_loop_s* loop) {
            return MakeStore(StoreOptionsOf(options_, id_), loop,
                             StoreParts{&clock_, &wall_clock_, &ids_, &*grpc_});
          },
          &ids_, clock_,
          EngineLoop::Hooks{[this](bool serving) { OnServing(serving); },
                            [this](const engine::DrainDone& done) { drained_.set_value(done); },
                            std::bind_front(&Daemon::MakeFleet, this),
                            std::bind_front(&StoreIdentity::NoteServer, &store_identity_),
                            std::bind_front(&Daemon::OnRoutable, this)}),
      front_{{id_, options.default_namespace, options.max_lease, MaxHoldOf(options),
              options.behind_proxy},
             &loop_,
             &clock_,
             /*connections=*/nullptr,
             /*bulk=*/nullptr,
             &news_,
             &ids_,
             options.max_unsent_bytes,
             options.max_calls_per_connection} {}

absl::Status Daemon::StartLoop() {
  grpc_.emplace(&loop_).Start();
  // A rollout must stop at a daemon that asks for more replicas than there are.
  if (options_.acked_replicas > 0) loop_.RequireFirstGrant();
  return loop_.Start();
}

void Daemon::StopLoop() {
  SignOff();
  loop_.Stop();
  grpc_->Stop();
  // Not given back: with the last one gRPC would wait for its own threads, one of which may be
  // asleep for 10 s. They end with the process.
  grpc_init();
}

int Daemon::CheckStore() {
  const absl::Duration wait = options_.startup_wait;
  const bool bounded = wait > absl::ZeroDuration() && wait < absl::InfiniteDuration();
  const BootTime deadline = clock_.Now() + (bounded ? wait : kDefaultStoreCheck);
  std::string failure(StartLoop().message());
  if (failure.empty()) {
    const std::future<engine::DrainDone> drained = drained_.get_future();
    for (Monitor monitor(&loop_, &clock_);;) {
      failure = StartupFailure(*monitor.Observe().loop);
      if (failure.empty() || clock_.Now() >= deadline) break;
      if (drained.wait_for(kStoreCheckPoll) == std::future_status::ready) break;  // by a signal
    }
    loop_.PostUnrefusable({0, nullptr, {engine::Drain{clock_.Now(), absl::ZeroDuration()}}});
    drained.wait();
    StopLoop();
  } else {
    loop_.Stop();
  }
  if (!failure.empty()) {
    LogError(failure, {{"store", MaskStoreUrl(options_.store)}});
    return EX_UNAVAILABLE;
  }
  std::puts("holdfastd: the configuration is valid, and the store is reachable");
  return 0;
}

absl::Status Daemon::Start() {
  absl::Status status = StartLoop();
  if (!status.ok()) return status;
  loop_.AwaitStore();
  const CancelBounds cancels{options_.max_calls_per_connection, options_.max_cancels_per_second};
  front_.bulk = &bulk_.emplace();
  front_.connections =
      &connections_.emplace(options_.max_unsent_bytes, cancels, front_.bulk, access_.has_policy());
  front_.access = &access_;
  front_.host = HostName();
  store_identity_.Configure(loop_.store_description(), options_.redis_prefix, front_.host);
  front_.store = &store_identity_;
  front_.wall_clock = &wall_clock_;
  files_.emplace(&options_, load_, &policy_file_, tls_.get(), &clock_);
  front_.doctor = &doctor_.emplace(&loop_, StoreOptionsOf(options_, id_), &*files_, &access_,
                                   &clock_, &wall_clock_);
  front_.drain = [this](std::optional<absl::Duration> limit) {
    StartDrain(limit.value_or(options_.drain_limit));
  };
  absl::StatusOr<std::vector<ListenSocket>> sockets = OpenListeners(options_.listen);
  if (!sockets.ok()) return sockets.status();
  if (!options_.admin.empty()) {
    absl::StatusOr<std::unique_ptr<AdminEndpoint>> admin =
        AdminEndpoint::Start(options_, front_, tls_.get(), &*files_);
    if (!admin.ok()) return admin.status();
    admin_ = *std::move(admin);
    loop_.WithFleet([address = AdvertisedAddress(admin_->address())](Fleet& fleet) {
      fleet.set_admin_address(address);
    });
  }
  if (!options_.http.empty()) status = StartHttp();
  if (!status.ok()) {
    return absl::UnavailableError(
        absl::StrCat("cannot listen on --http=", options_.http, ": ", status.message()));
  }
  WarnIfOpenToAll(*sockets, options_, tls_.get());
  absl::StatusOr<std::unique_ptr<GrpcServer>> server =
      GrpcServer::Start(*std::move(sockets), tls_.get(), front_, &*grpc_);
  if (!server.ok()) return server.status();
  server_ = *std::move(server);
  if (tls_ != nullptr) tls_->Watch();
  if (access_.has_policy()) WatchPolicy();
  const std::lock_guard<std::mutex> lock(mutex_);
  health_ = server_.get();
  health_->SetServing(serving_);
  health_->SetRoutable(routable_);
  // A store in its grace period can be checked too. One that is down is checked once it is up.
  loop_.Snapshot([this](const LoopSnapshot& now) {
    if (now.status.store_up) doctor_->LogUnsafeSettings();
    store_error_.set_value(now.status.store_up ? std::nullopt : std::optional(now.store_error));
  });
  return absl::OkStatus();
}

absl::Status Daemon::StartHttp() {
  absl::StatusOr<ListenSocket> socket = ListenSocket::Open(options_.http);
  if (!socket.ok()) return socket.status();
  if (IsExposed(*socket) && IsOpenToAll(options_, tls_.get())) {
    LogWarn(
        "--http listens beyond loopback without authentication: anyone who can connect can take "
        "any lock; set --policy or --tls-client-ca",
        {{"address", socket->address()}});
  }
  absl::StatusOr<std::unique_ptr<HttpApi>> http =
      HttpApi::Start(*std::move(socket), tls_.get(), front_);
  if (!http.ok()) return http.status();
  http_ = *std::move(http);
  return absl::OkStatus();
}

std::unique_ptr<Fleet> Daemon::MakeFleet(uv_loop_s* loop, Directory& directory,
                                         const engine::Engine& engine) const {
  return std::make_unique<Fleet>(FleetContext{loop, directory, engine, clock_, wall_clock_, id_},
                                 OwnDaemonInfo(options_, id_), options_.monitored_jobs);
}

void Daemon::SignOff() {
  const auto written = std::make_shared<std::promise<void>>();
  const std::future<void> done = written->get_future();
  const auto has_jobs = std::make_shared<std::atomic<bool>>(false);
  loop_.WithFleet([written, has_jobs](Fleet& fleet) {
    *has_jobs = fleet.IsWritingJobs();
    fleet.SignOff([written] { written->set_value(); });
  });
  done.wait_for(kSignOffWithin);
  if (*has_jobs) done.wait_for(kJobsWrittenWithin);
}

PolicyFile::Apply Daemon::PolicySetter() {
  return [this](std::shared_ptr<const Policy> policy) {
    // The engine first: it would refuse a caller that only the new policy identifies.
    loop_.PostUnrefusable({0, nullptr, {engine::SetPolicy{policy}}});
    access_.Replace(std::move(policy));
  };
}

void Daemon::WatchPolicy() {
  LogInfo("the policy was loaded", {{"policy", access_.policy()->summary()}});
  policy_poll_.emplace(absl::Seconds(1), [this] {
    policy_file_.Poll(PolicySetter());
    access_.EndAuditInterval();
  });
}

void Daemon::OnServing(bool serving) {
  const std::lock_guard<std::mutex> lock(mutex_);
  serving_ = serving;
  if (health_ != nullptr) health_->SetServing(serving);
}

void Daemon::OnRoutable(bool routable) {
  const std::lock_guard<std::mutex> lock(mutex_);
  routable_ = routable;
  if (health_ != nullptr) health_->SetRoutable(routable);
  if (health_ != nullptr && routable) doctor_->LogUnsafeSettings();
}

// Told by a thread that may wait for systemd, about one that may not.
void Daemon::StartWatchdog() {
  const absl::Duration within = AliveWithin();
  if (within == absl::InfiniteDuration()) return;
  watchdog_.emplace(within / 2, [this, turns = loop_.Nudge()]() mutable {
    const uint64_t now = loop_.Nudge();
    if (now != std::exchange(turns, now)) TellAlive();
  });
}

void Daemon::StartDrain(absl::Duration limit) {
  LogInfo("draining: accepting no new work, and notifying sessions",
          {{"limit", DurationText(limit)}});
  {
    const std::lock_guard<std::mutex> lock(mutex_);
    if (health_ != nullptr) health_->SetDraining();
  }
  loop_.PostUnrefusable({0, nullptr, {engine::Drain{clock_.Now(), limit}}});
  TellStopping();
}

int Daemon::Run(const std::string& program) {
  absl::StatusOr<std::unique_ptr<TlsFiles>> tls = TlsFiles::Open(options_);
  if (!tls.ok()) {
    LogError(tls.status().message());
    return EX_UNAVAILABLE;
  }
  tls_ = *std::move(tls);
  SignalThread signals([this](int /*signal*/) { StartDrain(options_.drain_limit); },
                       [this] {
                         // Until then everything is new.
                         if (started_) {
                           Reload(options_, load_, tls_.get(),
                                  [this] { policy_file_.Reload(PolicySetter()); });
                         }
                       });
  if (options_.check_store) return CheckStore();
  const absl::Status status = Start();
  if (!status.ok()) {
    LogError(status.message(), {{"store", MaskStoreUrl(options_.store)}});
    if (http_ != nullptr) http_->Shutdown();
    admin_.reset();
    loop_.Stop();
    return EX_UNAVAILABLE;
  }
  StartWatchdog();
  LogInfo("the daemon has started", {{"daemon", id_}});
  TellReady();
  started_ = true;
  PrintHello(server_->addresses(), loop_.store_description(), store_error_.get_future().get(),
             program, tls_ != nullptr, admin_.get(), http_.get());

  const engine::DrainDone done = drained_.get_future().get();
  policy_poll_.reset();
  doctor_->Stop();
  if (http_ != nullptr) http_->Shutdown();
  server_->Shutdown(kStreamsEndWithin);
  admin_.reset();
  access_.EndAuditInterval();
  StopLoop();
  if (done.left_to_lease > 0) {
    LogWarn("drained; some locks were not released and will expire with their leases",
            {{"holds", absl::StrCat(done.left_to_lease)}});
  } else {
    LogInfo("drained");
  }
  return 0;
}

}  // namespace

absl::Status CheckConfig(const Options& options) {
  absl::Status valid;
  // The chart's preflight job may lack the Secret that names the store, and then sees the default.
  if (!absl::StartsWith(options.store, "memory:")) {
    valid = CheckStoreOptions(StoreOptionsOf(options, /*daemon_id=*/""));
  }
  if (valid.ok()) valid = TlsFiles::Open(options).status();
  if (valid.ok()) valid = PolicyFile(options.policy).Load().status();
  return valid;
}

int RunDaemon(const Options& options, const std::string& program,
              const std::function<absl::StatusOr<Options>()>& load) {
  InitLog(options.log_level, options.log_format);
  const uint64_t files = RaiseOpenFileLimit();
  if (files < kFewOpenFiles) {
    LogWarn(
        "the limit on open files is low, and each connection uses one; raise it (ulimit -n, "
        "LimitNOFILE=), or new connections are refused once it is reached",
        {{"open_files", absl::StrCat(files)}});
  }
  std::error_code no_size;
  if (!options.config.empty() && std::filesystem::file_size(options.config, no_size) == 0) {
    LogWarn("the configuration file is empty; check that this is the intended store",
            {{"config", options.config}, {"store", MaskStoreUrl(options.store)}});
  }
  PolicyFile policy_file(options.policy);
  const absl::StatusOr<std::shared_ptr<const Policy>> policy = policy_file.Load();
  if (!policy.ok()) {
    LogError(policy.status().message());
    return EX_USAGE;
  }
  Daemon daemon(options, load, &policy_file, *policy);
  return daemon.Run(program);
}

}  // namespace holdfast::server
