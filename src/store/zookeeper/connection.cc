// SPDX-License-Identifier: Apache-2.0
#include "src/store/zookeeper/connection.h"

#include <netdb.h>

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"

namespace holdfast::zookeeper {

// A running getaddrinfo. It cannot always be cancelled, so it outlives its connection if need be.
struct Connection::Resolution {
  uv_getaddrinfo_t request = {};
  Connection* connection = nullptr;

  static void Done(uv_getaddrinfo_t* request, int status, addrinfo* found) {
    const std::unique_ptr<Resolution> self(static_cast<Resolution*>(request->data));
    std::vector<std::string> addresses;
    for (addrinfo* info = found; info != nullptr; info = info->ai_next) {
      char text[NI_MAXHOST];
      if (getnameinfo(info->ai_addr, info->ai_addrlen, text, sizeof text, nullptr, 0,
                      NI_NUMERICHOST) == 0) {
        addresses.emplace_back(text);
      }
    }
    uv_freeaddrinfo(found);
    if (self->connection == nullptr) return;
    self->connection->resolution_ = nullptr;
    self->connection->OnResolved(addresses, status == 0 ? "" : uv_strerror(status));
  }
};

Connection::Connection(Options options, uv_loop_t* loop, Owner* owner)
    : options_(std::move(options)),
      loop_(loop),
      owner_(owner),
      timer_(loop, [this] { OnTimer(); }),
      next_server_(options_.random() % options_.url.servers.size()) {}

void Connection::Stop() {
  stopped_ = true;
  timer_.Stop();
  ForgetResolution();
  if (session_ != nullptr) std::exchange(session_, nullptr)->End();
}

void Connection::ForgetResolution() {
  if (resolution_ == nullptr) return;
  resolution_->connection = nullptr;
  uv_cancel(reinterpret_cast<uv_req_t*>(&resolution_->request));
  resolution_ = nullptr;
}

void Connection::OnTimer() {
  if (!attempting_) return Connect();
  const std::string why = absl::StrCat("ZooKeeper at ", server_, " did not respond in time");
  if (session_ != nullptr) return session_->Break(why);
  ForgetResolution();
  Ended(why);
}

void Connection::Connect() {
  attempting_ = true;
  ++attempts_;
  timer_.Start(options_.attempt_timeout);
  const ServerAddress& server = options_.url.servers[next_server_];
  server_ = server.ToString();
  auto* const resolution = new Resolution;
  resolution->request.data = resolution;
  resolution->connection = this;
  resolution_ = resolution;
  addrinfo hints = {};
  hints.ai_socktype = SOCK_STREAM;
  const int error = uv_getaddrinfo(loop_, &resolution->request, Resolution::Done,
                                   server.host.c_str(), nullptr, &hints);
  if (error == 0) return;
  delete std::exchange(resolution_, nullptr);
  Ended(absl::StrCat("cannot resolve ", server_, ": ", uv_strerror(error)));
}

void Connection::OnResolved(const std::vector<std::string>& addresses, const std::string& error) {
  if (addresses.empty()) {
    return Ended(absl::StrCat("cannot resolve ", server_, ": ", error));
  }
  absl::StatusOr<std::string> login = options_.url.Login();
  if (!login.ok()) {
    return Ended(absl::StrCat("cannot load the store's password: ", login.status().message()));
  }
  // Each round tries the next address of the host.
  const size_t round = attempts_ / options_.url.servers.size();
  Session::Options session{.server = absl::StrCat(addresses[round % addresses.size()], ":",
                                                  options_.url.servers[next_server_].port),
                           .login = *std::move(login),
                           .timeout = options_.session_timeout};
  session_ = Session::Make(std::move(session), loop_, this);
}

void Connection::Healthy() {
  attempts_ = 0;
  timer_.Stop();
}

void Connection::OnSessionEnded(const std::string& why) {
  session_ = nullptr;
  Ended(why);
}

void Connection::Ended(const std::string& why) {
  attempting_ = false;
  const size_t servers = options_.url.servers.size();
  next_server_ = (next_server_ + 1) % servers;
  owner_->OnDisconnected(why);
  if (stopped_) return;
  // The first round goes quickly: whoever broke off may be the only one that is gone.
  const size_t rounds = std::min<size_t>(attempts_ / servers, 16);
  const absl::Duration pause =
      std::min(options_.min_pause * (int64_t{1} << rounds), options_.max_pause);
  // Between nothing and all of it, so that daemons do not come back in step.
  timer_.Start(pause * (static_cast<double>(options_.random() % 1024) / 1023.0));
}

}  // namespace holdfast::zookeeper
