// SPDX-License-Identifier: Apache-2.0
#include "server/http/transport.h"

#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "server/http/microhttpd_message.h"
#include "server/process/log.h"

namespace holdfast::server {
namespace {

constexpr size_t kConnectionsPerShard = 256;
// For a request's headers and both buffers. It is most of what an open hold costs.
constexpr size_t kBytesPerConnection = size_t{16} << 10;
// libmicrohttpd does not watch a suspended connection.
constexpr uint32_t kHangUpEvents = EPOLLRDHUP | EPOLLONESHOT;
constexpr absl::Duration kFlushTimeout = absl::Seconds(1);
constexpr char kShardFailure[] =
    "libmicrohttpd did not start: GnuTLS rejects the TLS files, or no file descriptor is left";

}  // namespace

struct HttpTransport::Callbacks {
  static HttpClient& ClientOf(MHD_Connection* connection) {
    return *static_cast<HttpClient*>(
        MHD_get_connection_info(connection, MHD_CONNECTION_INFO_SOCKET_CONTEXT)->socket_context);
  }

  static void OnConnection(void* context, MHD_Connection* connection, void** state,
                           MHD_ConnectionNotificationCode event) {
    Shard& shard = *static_cast<Shard*>(context);
    HttpTransport& self = *shard.transport;
    if (event == MHD_CONNECTION_NOTIFY_CLOSED) {
      --shard.connections;
      self.clients_.erase(static_cast<HttpClient*>(*state)->file());
      return;
    }
    ++shard.connections;
    auto& client = self.clients_[FileOf(connection)];
    client = std::make_unique<HttpClient>(connection, &shard.has_work);
    *state = client.get();
    if (!self.loop_.Watch(client->file(), kHangUpEvents)) return client->Close();
    if (shard.identity != nullptr) self.handshakes_.push_back(client->file());
  }

  static void* OnRequestLine(void* /*context*/, const char* /*uri*/, MHD_Connection* connection) {
    ClientOf(connection).OnRequestLine();
    return nullptr;
  }

  static MHD_Result OnRequestData(void* transport, MHD_Connection* connection, const char* path,
                                  const char* method, const char* /*version*/, const char* data,
                                  size_t* data_size, void** /*state*/) {
    return ClientOf(connection)
        .OnRequestData(method, path, {data, std::exchange(*data_size, 0)},
                       static_cast<HttpTransport*>(transport)->handler_);
  }

  static void OnRequestEnd(void* /*context*/, MHD_Connection* connection, void** /*state*/,
                           MHD_RequestTerminationCode /*why*/) {
    ClientOf(connection).OnRequestEnd();
  }
};

HttpTransport::HttpTransport(ListenSocket socket, const TlsFiles* tls, CallLoop* loop,
                             HttpClient::Handler handler)
    : socket_(std::move(socket)), tls_(tls), loop_(*loop), handler_(std::move(handler)) {}

HttpTransport::~HttpTransport() {
  acceptor_.reset();
  if (!thread_.joinable()) return;
  loop_.Post([this] { stop_by_ = loop_.Now() + kFlushTimeout; });
  thread_.join();
}

absl::Status HttpTransport::Start(int max_file) {
  if (ShardWithRoom() == nullptr) return absl::UnavailableError(kShardFailure);
  thread_ = std::thread([this] { Run(); });
  acceptor_.emplace(socket_.files(), max_file, [this](int /*listener*/, int file) {
    loop_.Post([this, file] { Accept(file); });
  });
  return absl::OkStatus();
}

void HttpTransport::Run() {
  while (!IsDone()) {
    loop_.RunOnce(std::ranges::none_of(shards_, &Shard::has_work),
                  [this](int file) { OnEvent(file); });
    for (Shard& shard : shards_) {
      if (!std::exchange(shard.has_work, false)) continue;
      MHD_run(shard.daemon.get());
      MHD_UNSIGNED_LONG_LONG timeout_ms = 0;
      shard.has_work |=
          MHD_get_timeout(shard.daemon.get(), &timeout_ms) == MHD_YES && timeout_ms == 0;
    }
    ParkHandshakes();
    if (!clients_.empty() && !std::exchange(sweep_is_due_, true)) {
      loop_.After(Countdown::kTickInterval, [this] { Sweep(); });
    }
  }
  // A daemon must not be stopped with suspended connections.
  for (const auto& [file, client] : clients_) client->Close();
  for (const Shard& shard : shards_) MHD_run(shard.daemon.get());
  shards_.clear();
}

bool HttpTransport::IsDone() const {
  if (!stop_by_.has_value()) return false;
  return loop_.Now() >= *stop_by_ ||
         std::none_of(clients_.begin(), clients_.end(),
                      [](const auto& entry) { return entry.second->owes_response(); });
}

void HttpTransport::OnEvent(int file) {
  const auto client = clients_.find(file);
  if (client == clients_.end()) {
    for (Shard& shard : shards_) shard.has_work |= shard.epoll == file;
  } else if (client->second->ResumeHandshake()) {
    loop_.Rewatch(file, kHangUpEvents);
    handshakes_.push_back(file);
  } else {
    client->second->OnHangUp();
  }
}

// libmicrohttpd takes a socket for ready throughout its TLS handshake, and would spin on it.
void HttpTransport::ParkHandshakes() {
  for (const int file : std::exchange(handshakes_, {})) {
    const auto client = clients_.find(file);
    if (client == clients_.end() || !client->second->SuspendHandshake()) continue;
    const bool is_writing = gnutls_record_get_direction(client->second->tls()) == 1;
    loop_.Rewatch(file, (is_writing ? EPOLLOUT : EPOLLIN) | EPOLLONESHOT);
  }
}

void HttpTransport::Accept(int file) {
  Shard* const shard = ShardWithRoom();
  if (!std::exchange(shard_failed_, shard == nullptr) && shard == nullptr) {
    LogError("--http refuses new connections", {{"error", kShardFailure}});
  }
  sockaddr_storage storage = {};
  auto* const peer = reinterpret_cast<sockaddr*>(&storage);
  socklen_t size = sizeof storage;
  if (shard == nullptr || getpeername(file, peer, &size) != 0) {
    close(file);
    return;
  }
  MHD_add_connection(shard->daemon.get(), file, peer, size);  // closes the file if it fails
  MHD_run(shard->daemon.get());  // newer releases report the connection only now
  shard->has_work = true;
}

HttpTransport::Shard* HttpTransport::ShardWithRoom() {
  const std::shared_ptr<const TlsIdentity> identity = tls_ == nullptr ? nullptr : tls_->current();
  shards_.remove_if(
      [&](const Shard& shard) { return shard.identity != identity && shard.connections == 0; });
  for (Shard& shard : shards_) {
    if (shard.identity == identity && shard.connections < kConnectionsPerShard) return &shard;
  }
  shards_.push_back({this, identity});
  if (StartShard(shards_.back())) return &shards_.back();
  shards_.pop_back();
  return nullptr;
}

bool HttpTransport::StartShard(Shard& shard) {
  unsigned flags = MHD_USE_NO_LISTEN_SOCKET | MHD_USE_EPOLL | MHD_ALLOW_SUSPEND_RESUME;
  std::vector<MHD_OptionItem> options = {
      {MHD_OPTION_CONNECTION_LIMIT, kConnectionsPerShard + 1, nullptr},
      {MHD_OPTION_CONNECTION_MEMORY_LIMIT, kBytesPerConnection, nullptr},
      {MHD_OPTION_SIGPIPE_HANDLED_BY_APP, 1, nullptr}};
  const auto add_text = [&options](MHD_OPTION option, const char* text) {
    options.push_back({option, 0, const_cast<char*>(text)});
  };
  if (shard.identity != nullptr) {
    flags |= MHD_USE_TLS;
    add_text(MHD_OPTION_HTTPS_MEM_CERT, shard.identity->certificate.text.c_str());
    add_text(MHD_OPTION_HTTPS_MEM_KEY, shard.identity->key.text.c_str());
    add_text(MHD_OPTION_HTTPS_PRIORITIES, kHttpsPriorities);
    // This only requests a certificate. IdentifyHttpPeer verifies it.
    if (tls_->asks_clients())
      add_text(MHD_OPTION_HTTPS_MEM_TRUST, shard.identity->client_authorities.text.c_str());
  }
  options.push_back({MHD_OPTION_END, 0, nullptr});
  shard.daemon.reset(MHD_start_daemon(flags, 0, nullptr, nullptr, Callbacks::OnRequestData, this,
                                      MHD_OPTION_URI_LOG_CALLBACK, Callbacks::OnRequestLine, this,
                                      MHD_OPTION_NOTIFY_COMPLETED, Callbacks::OnRequestEnd, this,
                                      MHD_OPTION_NOTIFY_CONNECTION, Callbacks::OnConnection, &shard,
                                      MHD_OPTION_ARRAY, options.data(), MHD_OPTION_END));
  if (shard.daemon == nullptr) return false;
  shard.epoll = MHD_get_daemon_info(shard.daemon.get(), MHD_DAEMON_INFO_EPOLL_FD)->epoll_fd;
  return loop_.Watch(shard.epoll, EPOLLIN);
}

void HttpTransport::Sweep() {
  for (const auto& [file, client] : clients_) client->Tick();
  sweep_is_due_ = false;
}

}  // namespace holdfast::server
