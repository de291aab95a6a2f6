// SPDX-License-Identifier: Apache-2.0
//
// A connection to one Redis server that reconnects by itself. It resolves the host, connects, logs
// in and watches for silence. After a break it tries again with exponential backoff and jitter. Its
// owner is notified of each connect and disconnect, and calls Healthy() once the server has proved
// usable. It logs in again when the URL's user_file or password_file changes.
//
// Everything happens on the loop's thread. hiredis writes with plain send(), so SIGPIPE must be
// ignored. Start() ignores it unless the process has a handler.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/types/span.h"
#include "src/base/clock.h"
#include "src/store/reconnector.h"
#include "src/store/redis/net/async_socket.h"
#include "src/store/redis/net/cached_script.h"
#include "src/store/redis/net/log.h"
#include "src/store/redis/net/redis_url.h"
#include "src/store/redis/net/resp_writer.h"
#include "src/store/resolver.h"
#include "src/store/uv_timer.h"

namespace holdfast::redis {

// Receives the reply to one command.
class ReplyHandler {
 public:
  virtual ~ReplyHandler() = default;
  // Called once for each Send(). `reply` is valid during the call, and null if the connection broke
  // first.
  virtual void OnReply(const redisReply* reply) = 0;
};

class Connection final : private AsyncSocket::Listener, private Reconnector::Link {
 public:
  // Receives the server to connect to, with its login, or the reason why none is known.
  using Found = std::function<void(absl::StatusOr<RedisUrl>)>;

  struct Options {
    RedisUrl url;
    // Finds a server whose address can change; null: the server is at `url`. It is called before
    // each attempt and each probe, and must call Found once, now or later. A result for an attempt
    // that has ended is ignored. `turn` selects among several candidates (src/store/reconnector.h).
    std::function<void(size_t turn, Found)> find;
    // The server is a sentinel, which has no databases.
    bool is_sentinel = false;
    // The connection counts as broken after this long without any reply while one is due.
    absl::Duration reply_timeout = absl::Seconds(2);
    absl::Duration max_pause = absl::Seconds(2);  // the longest backoff between attempts
    std::function<uint64_t()> random;             // for the jitter
    LogFunction log;                              // may be null
  };

  class Owner {
   public:
    virtual ~Owner() = default;
    // Connected and logged in.
    virtual void OnConnected() = 0;
    // The connection or the attempt has ended, and every handler has been called. `why` is shown to
    // clients (unreachable.h).
    virtual void OnDisconnected(const std::string& why) = 0;
  };

  // `clock` and `owner` outlive the connection.
  Connection(Options options, uv_loop_t* loop, const Clock& clock, Owner* owner);
  ~Connection() override;

  // Begins to connect. It fails only for bad options, such as a certificate that cannot be read.
  absl::Status Start();

  // Appends a command. The handler must live until it is called. Returns false if the connection is
  // closed or closing; the handler is then not called.
  bool Send(absl::string_view wire, ReplyHandler* handler);
  // The same for commands off the hot path. `fn` is called once.
  bool Call(absl::Span<const absl::string_view> args, std::function<void(const redisReply*)> fn);
  // Appends a call of a script that runs periodically. See CachedScript::Call().
  void CallScript(const std::string& text, std::vector<std::string> arguments,
                  CachedScript::OnReply fn);
  // Appends a SUBSCRIBE or UNSUBSCRIBE of one channel. `handler` gets its confirmations and
  // messages and has to outlive the connection.
  bool Subscribe(absl::string_view channel, ReplyHandler* handler);
  bool Unsubscribe(absl::string_view channel);

  // For sharded subscriptions: from now on `handler` gets all confirmations, messages and replies,
  // and only SendToStream() may send. Called once, while no reply is due.
  bool BeginStream(ReplyHandler* handler);
  bool SendToStream(std::initializer_list<absl::string_view> args);

  // Writes what was appended since the last Flush(). It calls no callback.
  void Flush() {
    if (socket_ != nullptr) socket_->Flush();
  }

  // Closes this connection and tries again, also if the server turns out to be unusable.
  void Break(std::string why) { socket_->Close(std::move(why)); }
  // Breaks the connection if a reply is overdue. It is for a server that is known to have been
  // replaced, and so is not worth the whole timeout.
  void BreakIfOverdue() {
    if (reconnector_.overdue()) Break("the server does not respond, and has been replaced");
  }

  // The server is usable. This resets the backoff.
  void Healthy() { reconnector_.Healthy(); }

  // Closes the connection for good. Handlers get null replies, and the owner is not called.
  void Stop();

  bool connected() const { return connected_; }
  // The server of the last attempt.
  const RedisUrl& server() const { return server_; }
  // During a reply's handler, this is when the reply arrived.
  BootTime last_progress() const { return last_progress_; }
  // Since when a reply or the end of an attempt has been due, if one is.
  std::optional<BootTime> WaitingSince() override;
  absl::Duration reply_timeout() const { return options_.reply_timeout; }
  size_t turn() const { return reconnector_.turn(); }

 private:
  class LoginProbe;

  void OnSocketConnected() override;
  void OnSocketClosed(std::string why, bool by_us) override;

  void Connect(size_t turn) override;
  void GiveUp(absl::Duration waited) override;
  std::shared_ptr<void> Probe(size_t turn, std::function<void()> answered) override;

  absl::Status MakeSocket();
  void ConnectToServer(size_t turn);
  void LogIn();
  void Authenticate(const RedisUrl& login, std::function<void(const redisReply*)> fn);
  void CheckLoginFiles();
  void Ended(const std::string& why);
  // Expect() records that one more reply is due, and Arrived() that one has come.
  void Expect();
  void Arrived();

  const Options options_;
  uv_loop_t* const loop_;
  const Clock& clock_;
  Owner* const owner_;
  std::map<std::string, CachedScript> scripts_;  // by text
  std::unique_ptr<TlsContext> tls_;
  std::unique_ptr<AsyncSocket> socket_;  // from Start() on
  Reconnector reconnector_;
  Resolver resolver_;
  UvTimer login_timer_;
  std::shared_ptr<void> login_probe_;
  RespWriter writer_;
  std::shared_ptr<const bool> attempt_;  // until its socket is connected
  RedisUrl server_;
  bool stopped_ = false;
  bool connected_ = false;
  bool subscribed_ = false;
  size_t due_ = 0;          // replies that are outstanding
  BootTime last_progress_;  // the last reply, or the first command after an idle time
};

// The text of a reply; empty if it has none.
absl::string_view TextOf(const redisReply* reply);
bool IsError(const redisReply* reply);
// Whether it is an error about the server's present state, such as LOADING or BUSY. It says nothing
// about what the server supports.
bool IsTransientError(const redisReply* reply);
// The texts of an array's elements.
std::vector<std::string> TextsOf(const redisReply& array);

}  // namespace holdfast::redis
