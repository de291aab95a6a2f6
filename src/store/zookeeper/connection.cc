// SPDX-License-Identifier: Apache-2.0
#include "src/store/zookeeper/connection.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "src/store/uv_alarm.h"

namespace holdfast::zookeeper {
namespace {

constexpr absl::Duration kPingInterval = absl::Seconds(1);

// A new session is a write that a quorum has accepted.
class SessionProbe final : private Connection::Owner {
 public:
  SessionProbe(const Connection::Options& options, uv_loop_t* loop, size_t turn,
               std::function<void()> answered)
      : answered_(std::move(answered)), connection_(options, loop, this) {
    connection_.Connect(turn);
  }

 private:
  void OnConnected() override { answered_(); }
  void OnDisconnected(const std::string& /*why*/) override {}
  void OnNodeChanged(const std::string& /*path*/) override {}

  const std::function<void()> answered_;
  Connection connection_;
};

}  // namespace

Connection::Connection(Options options, uv_loop_t* loop, Owner* owner)
    : options_(std::move(options)),
      loop_(loop),
      owner_(owner),
      reconnector_({.response_timeout = options_.response_timeout,
                    .servers = options_.url.servers.size(),
                    .random = options_.random},
                   UvAlarms(loop), *options_.clock, this),
      resolver_(loop),
      ping_timer_(loop, [this] { Ping(); }) {}

void Connection::Stop() {
  reconnector_.Stop();
  resolver_.Cancel();
  ping_timer_.Stop();
  waiting_since_.reset();
  if (session_ != nullptr) std::exchange(session_, nullptr)->End();
}

void Connection::Connect(size_t turn) {
  const std::vector<ServerAddress>& servers = options_.url.servers;
  const ServerAddress& server = servers[turn % servers.size()];
  server_ = server.ToString();
  // Each round tries the next address of the host.
  resolver_.Resolve(server.host, turn / servers.size(), [this, &server](const auto& address) {
    if (address.ok()) return Open(absl::StrCat(*address, ":", server.port));
    OnSessionEnded(absl::StrCat("cannot resolve ", server_, ": ", address.status().message()));
  });
}

void Connection::Open(const std::string& address) {
  absl::StatusOr<std::string> login = options_.url.Login();
  if (!login.ok()) {
    return OnSessionEnded(
        absl::StrCat("cannot load the store's password: ", login.status().message()));
  }
  waiting_since_ = options_.clock->Now();
  responses_seen_ = 0;
  // The C client gives up after two thirds of the session timeout in silence.
  session_ = Session::Make({.server = address,
                            .login = *std::move(login),
                            .timeout = (options_.response_timeout + kPingInterval) * 1.5},
                           loop_, this);
}

void Connection::OnSessionBegun() {
  Ping();
  owner_->OnConnected();
}

// A server responds in order, so this one request times all the others.
void Connection::Ping() {
  waiting_since_ = options_.clock->Now();
  responses_seen_ = session_->responses();
  reconnector_.Expect();
  session_->Exists("/", false, [this](const Answer& /*answer*/) {
    waiting_since_.reset();
    ping_timer_.Start(kPingInterval);
  });
  session_->Flush();
}

// A ping can wait behind many requests. The connection is not silent while they get responses.
std::optional<BootTime> Connection::WaitingSince() {
  if (waiting_since_.has_value() && session_->responses() != responses_seen_) {
    waiting_since_ = options_.clock->Now();
    responses_seen_ = session_->responses();
  }
  return waiting_since_;
}

void Connection::GiveUp(absl::Duration /*waited*/) {
  session_->Break(absl::StrCat("ZooKeeper at ", server_, " did not respond in time"));
}

std::shared_ptr<void> Connection::Probe(size_t turn, std::function<void()> answered) {
  return std::make_shared<SessionProbe>(options_, loop_, turn, std::move(answered));
}

void Connection::OnSessionEnded(const std::string& why) {
  session_ = nullptr;
  waiting_since_.reset();
  ping_timer_.Stop();
  owner_->OnDisconnected(why);
  reconnector_.Ended();
}

}  // namespace holdfast::zookeeper
