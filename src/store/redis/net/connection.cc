// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/net/connection.h"

#include <signal.h>

#include <utility>

#include "absl/strings/str_cat.h"
#include "src/store/redis/net/login.h"
#include "src/store/redis/net/unreachable.h"
#include "src/store/uv_alarm.h"

namespace holdfast::redis {
namespace {

constexpr absl::Duration kLoginCheckInterval = absl::Seconds(1);
// After the server has refused the files' contents. It may get the new password later.
constexpr absl::Duration kLoginRetryInterval = absl::Seconds(5);

class FunctionHandler final : public ReplyHandler {
 public:
  explicit FunctionHandler(std::function<void(const redisReply*)> fn) : fn_(std::move(fn)) {}
  void OnReply(const redisReply* reply) override {
    fn_(reply);
    delete this;
  }

 private:
  std::function<void(const redisReply*)> fn_;
};

void IgnoreSigpipe() {
  struct sigaction current = {};
  if (sigaction(SIGPIPE, nullptr, &current) == 0 && current.sa_handler == SIG_DFL) {
    signal(SIGPIPE, SIG_IGN);
  }
}

// A published message, as opposed to the reply to a command.
bool IsMessage(const redisReply& reply) {
  if (reply.type != REDIS_REPLY_ARRAY || reply.elements == 0) return false;
  const absl::string_view kind = TextOf(reply.element[0]);
  return kind == "message" || kind == "smessage";
}

}  // namespace

std::vector<std::string> TextsOf(const redisReply& array) {
  std::vector<std::string> texts;
  texts.reserve(array.elements);
  for (size_t i = 0; i < array.elements; ++i) texts.emplace_back(TextOf(array.element[i]));
  return texts;
}

absl::string_view TextOf(const redisReply* reply) {
  if (reply == nullptr || reply->str == nullptr) return "";
  return absl::string_view(reply->str, reply->len);
}

bool IsError(const redisReply* reply) {
  return reply != nullptr && reply->type == REDIS_REPLY_ERROR;
}

bool IsTransientError(const redisReply* reply) {
  const absl::string_view code = TextOf(reply).substr(0, TextOf(reply).find(' '));
  return IsError(reply) && (code == "LOADING" || code == "BUSY" || code == "MASTERDOWN" ||
                            code == "TRYAGAIN" || code == "UNBLOCKED" || code == "NOAUTH");
}

// One attempt to connect and log in.
class Connection::LoginProbe final : private Owner {
 public:
  LoginProbe(const Connection& like, size_t turn, std::function<void()> answered)
      : answered_(std::move(answered)), connection_(like.options_, like.loop_, like.clock_, this) {
    if (connection_.MakeSocket().ok()) connection_.Connect(turn);
  }

 private:
  // A proxy may handle the login by itself, so this asks for something that only its server knows.
  void OnConnected() override {
    connection_.Call({"INFO", "replication"}, [this](const redisReply* reply) {
      if (reply != nullptr) answered_();
    });
  }
  void OnDisconnected(const std::string& /*why*/) override {}

  const std::function<void()> answered_;
  Connection connection_;
};

Connection::Connection(Options options, uv_loop_t* loop, const Clock& clock, Owner* owner)
    : options_(std::move(options)),
      loop_(loop),
      clock_(clock),
      owner_(owner),
      reconnector_({.response_timeout = options_.reply_timeout,
                    .max_pause = options_.max_pause,
                    .random = options_.random},
                   UvAlarms(loop), clock, this),
      resolver_(loop),
      login_timer_(loop, [this] { CheckLoginFiles(); }),
      server_(options_.url) {}

Connection::~Connection() { Stop(); }

absl::Status Connection::Start() {
  IgnoreSigpipe();
  absl::Status status = MakeSocket();
  if (status.ok()) reconnector_.Start();
  return status;
}

absl::Status Connection::MakeSocket() {
  if (options_.url.transport == RedisUrl::Transport::kTls) {
    auto tls = TlsContext::Create(options_.url);
    if (!tls.ok()) return tls.status();
    tls_ = *std::move(tls);
  }
  AsyncSocket::Listener* const self = this;
  socket_ = std::make_unique<AsyncSocket>(loop_, tls_.get(), self);
  return absl::OkStatus();
}

void Connection::Stop() {
  if (stopped_) return;
  stopped_ = true;
  attempt_ = nullptr;
  reconnector_.Stop();
  resolver_.Cancel();
  login_timer_.Stop();
  login_probe_ = nullptr;
  if (socket_ != nullptr) socket_->Close("stopped");
}

void Connection::Connect(size_t turn) {
  attempt_ = std::make_shared<const bool>(true);
  last_progress_ = clock_.Now();
  if (!options_.find) return ConnectToServer(turn);
  const std::weak_ptr<const bool> attempt = attempt_;
  options_.find(turn, [this, attempt, turn](absl::StatusOr<RedisUrl> found) {
    if (attempt.expired()) return;
    if (!found.ok()) return Ended(std::string(found.status().message()));
    server_ = *std::move(found);
    ConnectToServer(turn);
  });
}

void Connection::ConnectToServer(size_t turn) {
  if (tls_ != nullptr) tls_->Prepare(server_);
  const auto began = [this](const absl::Status& status) {
    last_progress_ = clock_.Now();
    if (!status.ok()) Ended(WhyNoConnection(server_, status.message(), false));
  };
  if (server_.transport == RedisUrl::Transport::kUnix) {
    return began(socket_->ConnectUnix(server_.path));
  }
  resolver_.Resolve(server_.host, turn, [this, began](const auto& address) {
    if (!address.ok()) return Ended(WhyNoAddress(server_, address.status().message()));
    began(socket_->ConnectTcp(*address, server_.port));
  });
}

std::optional<BootTime> Connection::WaitingSince() {
  const bool waits = due_ > 0 || (attempt_ != nullptr && !resolver_.running());
  return waits ? std::optional(last_progress_) : std::nullopt;
}

void Connection::GiveUp(absl::Duration waited) {
  if (!socket_->open()) return Ended(WhyNoSentinel());
  if (attempt_ != nullptr) return Break(WhyTooSlow(server_, "connecting", waited));
  Break(tls_ != nullptr && !connected_
            ? WhyNoTls("the handshake timed out; the port may not use TLS")
            : WhyTooSlow(server_, "a reply", waited));
}

std::shared_ptr<void> Connection::Probe(size_t turn, std::function<void()> answered) {
  if (!socket_->open()) return nullptr;
  return std::make_shared<LoginProbe>(*this, turn, std::move(answered));
}

void Connection::OnSocketConnected() {
  attempt_ = nullptr;
  LogIn();
}

void Connection::LogIn() {
  if (absl::Status read = ReadLogin(&server_); !read.ok()) {
    return Break(absl::StrCat("cannot load the store's password: ", read.message()));
  }
  const RedisUrl& url = server_;
  if (!url.password.empty()) {
    Authenticate(url, [this](const redisReply* reply) {
      if (IsError(reply)) Break(WhyNoLogin(server_, TextOf(reply)));
    });
  }
  const auto done = [this](const redisReply* reply) {
    if (IsError(reply)) {
      Break(options_.is_sentinel ? WhyNoSentinelLogin(server_, TextOf(reply))
                                 : WhyNoDatabase(server_, TextOf(reply)));
    }
    if (reply == nullptr || IsError(reply) || stopped_) return;
    connected_ = true;
    if (!server_.password_file.empty()) login_timer_.Start(kLoginCheckInterval);
    owner_->OnConnected();
  };
  if (options_.is_sentinel) {
    Call({"PING"}, done);
  } else {
    Call({"SELECT", std::to_string(url.db)}, done);
  }
}

void Connection::Authenticate(const RedisUrl& login, std::function<void(const redisReply*)> fn) {
  if (login.user.empty()) {
    Call({"AUTH", login.password}, std::move(fn));
  } else {
    Call({"AUTH", login.user, login.password}, std::move(fn));
  }
}

// Some services close a connection when the token with which it logged in expires. Until the server
// accepts the new login, the connection keeps the old one.
void Connection::CheckLoginFiles() {
  login_probe_ = nullptr;
  RedisUrl login = server_;
  const bool changed =
      ReadLogin(&login).ok() && (login.user != server_.user || login.password != server_.password);
  login_timer_.Start(changed ? kLoginRetryInterval : kLoginCheckInterval);
  if (!changed) return;
  if (subscribed_) {
    // RESP2 allows no AUTH here. The probe is not destroyed from within its own callback.
    login_probe_ = Probe(turn(), [this] {
      if (connected_) Break("it is opened again with the new password");
    });
    return;
  }
  Authenticate(login, [this, login](const redisReply* reply) {
    if (reply == nullptr) return;
    if (!IsError(reply)) {
      server_ = login;
      login_timer_.Start(kLoginCheckInterval);
    } else if (options_.log) {
      options_.log(LogLevel::kWarn, absl::StrCat("the connection keeps its previous login: ",
                                                 WhyNoLogin(login, TextOf(reply))));
    }
  });
  Flush();
}

void Connection::OnSocketClosed(std::string why, bool by_us) {
  if (!stopped_) Ended(by_us ? why : WhyNoConnection(server_, why, connected_));
}

void Connection::Ended(const std::string& why) {
  connected_ = subscribed_ = false;
  login_timer_.Stop();
  due_ = 0;
  attempt_ = nullptr;
  for (auto& [text, script] : scripts_) script.Forget();
  owner_->OnDisconnected(why);
  reconnector_.Ended();
}

bool Connection::Send(absl::string_view wire, ReplyHandler* handler) {
  const auto callback = [](redisAsyncContext* context, void* reply, void* data) {
    auto* socket = static_cast<AsyncSocket*>(context->data);
    if (reply != nullptr) static_cast<Connection*>(socket->listener())->Arrived();
    static_cast<ReplyHandler*>(data)->OnReply(static_cast<redisReply*>(reply));
  };
  if (!socket_->Append(wire, callback, handler)) return false;
  Expect();
  return true;
}

bool Connection::Call(absl::Span<const absl::string_view> args,
                      std::function<void(const redisReply*)> fn) {
  auto handler = std::make_unique<FunctionHandler>(std::move(fn));
  if (!Send(writer_.Command(args), handler.get())) return false;
  static_cast<void>(handler.release());
  return true;
}

void Connection::CallScript(const std::string& text, std::vector<std::string> arguments,
                            CachedScript::OnReply fn) {
  CachedScript& script =
      scripts_.try_emplace(text, text, std::bind_front(&Connection::Call, this)).first->second;
  script.Call(std::move(arguments), std::move(fn));
}

bool Connection::Subscribe(absl::string_view channel, ReplyHandler* handler) {
  const auto callback = [](redisAsyncContext* context, void* data_reply, void* data) {
    auto* reply = static_cast<redisReply*>(data_reply);
    if (reply == nullptr) return;  // OnSocketClosed() reports the disconnect
    auto* socket = static_cast<AsyncSocket*>(context->data);
    if (reply->elements > 0 && TextOf(reply->element[0]) == "subscribe") {
      static_cast<Connection*>(socket->listener())->Arrived();
    }
    static_cast<ReplyHandler*>(data)->OnReply(reply);
  };
  if (!socket_->Append(writer_.Command({"SUBSCRIBE", channel}), callback, handler)) return false;
  subscribed_ = true;
  Expect();
  return true;
}

bool Connection::Unsubscribe(absl::string_view channel) {
  return socket_->Append(writer_.Command({"UNSUBSCRIBE", channel}), nullptr, nullptr);
}

bool Connection::BeginStream(ReplyHandler* handler) {
  const auto callback = [](redisAsyncContext* context, void* data_reply, void* data) {
    auto* reply = static_cast<redisReply*>(data_reply);
    if (reply == nullptr) return;  // OnSocketClosed() reports the disconnect
    AsyncSocket::KeepCallback(context);
    auto* socket = static_cast<AsyncSocket*>(context->data);
    if (!IsMessage(*reply)) static_cast<Connection*>(socket->listener())->Arrived();
    static_cast<ReplyHandler*>(data)->OnReply(reply);
  };
  if (!socket_->Append(writer_.Command({"PING"}), callback, handler)) return false;
  subscribed_ = true;
  Expect();
  return true;
}

bool Connection::SendToStream(std::initializer_list<absl::string_view> args) {
  if (!socket_->AppendToStream(writer_.Command(args))) return false;
  Expect();
  return true;
}

void Connection::Expect() {
  if (due_++ == 0) {
    last_progress_ = clock_.Now();
    reconnector_.Expect();
  }
}

void Connection::Arrived() {
  if (due_ > 0) --due_;
  last_progress_ = clock_.Now();
}

}  // namespace holdfast::redis
