// SPDX-License-Identifier: Apache-2.0
//
// A connection to one Redis server that comes back by itself: resolves,
// connects, logs in, watches for silence, and after a break tries again with
// growing, jittered pauses. Its owner hears of each beginning and each end and
// says, on top of that, when the server turned out to be fit for use. It logs in
// again when the URL's user_file or password_file changes.
//
// Everything happens on the loop's thread. SIGPIPE has to be ignored in the
// process (hiredis writes with plain send); Start() sees to it where nobody did.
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

// Takes the reply to one command.
class ReplyHandler {
 public:
  virtual ~ReplyHandler() = default;
  // Valid during the call; null where the connection broke first. Called once for each Send().
  virtual void OnReply(const redisReply* reply) = 0;
};

class Connection final : private AsyncSocket::Listener, private Reconnector::Link {
 public:
  // The server to connect to, as it is to be logged into; or why there is none to know of.
  using Found = std::function<void(absl::StatusOr<RedisUrl>)>;

  struct Options {
    RedisUrl url;
    // Asked before each attempt where the server may move; null: it is at `url`. It answers once,
    // at once or later; an answer to an attempt that is over counts for nothing. Probes ask too.
    std::function<void(size_t turn, Found)> find;
    // It is a sentinel, which has no databases.
    bool is_sentinel = false;
    // So long without any reply while one is due, and the connection counts as broken.
    absl::Duration reply_timeout = absl::Seconds(2);
    absl::Duration max_pause = absl::Seconds(2);
    std::function<uint64_t()> random;  // for the jitter
    LogFunction log;                   // may be null
  };

  class Owner {
   public:
    virtual ~Owner() = default;
    // Connected and logged in.
    virtual void OnConnected() = 0;
    // The connection, or the attempt at one, is over. Every handler has been called. `why` is for
    // clients (unreachable.h).
    virtual void OnDisconnected(const std::string& why) = 0;
  };

  // `clock` and `owner` outlive the connection.
  Connection(Options options, uv_loop_t* loop, const Clock& clock, Owner* owner);
  ~Connection() override;

  // Begins to connect. A failure is one of the options (a certificate that cannot be read).
  absl::Status Start();

  // Appends a command. The handler lives until it is called. False: the connection is over or about
  // to be, and the handler will not be called.
  bool Send(absl::string_view wire, ReplyHandler* handler);
  // The same for people's pace: `fn` is called once.
  bool Call(absl::Span<const absl::string_view> args, std::function<void(const redisReply*)> fn);
  // Appends a call of a script that runs again and again. See CachedScript::Call().
  void CallScript(const std::string& text, std::vector<std::string> arguments,
                  CachedScript::OnReply fn);
  // Appends a SUBSCRIBE or UNSUBSCRIBE of one channel. `handler` gets its confirmations and
  // messages and has to outlive the connection.
  bool Subscribe(absl::string_view channel, ReplyHandler* handler);
  bool Unsubscribe(absl::string_view channel);

  // The other way to subscribe: `handler` gets all that comes from now on, confirmations, messages
  // and answers, and SendToStream() is the only way to ask. Called once, while nothing is due.
  bool BeginStream(ReplyHandler* handler);
  bool SendToStream(std::initializer_list<absl::string_view> args);

  // Writes what was appended since the last Flush(). Once per turn of the loop.
  void Flush() {
    if (socket_ != nullptr) socket_->Flush();
  }
  // Begins with that before the turn ends. Nobody is called from within.
  void WriteAhead() {
    if (socket_ != nullptr) socket_->WriteAhead();
  }

  // Gives this connection up and tries anew. For servers that are not what they should be, too.
  void Break(std::string why) { socket_->Close(std::move(why)); }
  // For a server that is known to have a successor, so that it gets no time to be slow.
  void BreakIfOverdue() {
    if (reconnector_.overdue()) Break("the server does not respond, and has been replaced");
  }

  // The server is fit for use: the next break is followed by the shortest pause again.
  void Healthy() { reconnector_.Healthy(); }

  // Ends it all; handlers get their null replies, the owner hears nothing any more.
  void Stop();

  bool connected() const { return connected_; }
  // The server of the last attempt.
  const RedisUrl& server() const { return server_; }
  // During a reply's handler, this is when the reply arrived.
  BootTime last_progress() const { return last_progress_; }
  absl::Duration reply_timeout() const { return options_.reply_timeout; }
  size_t turn() const { return reconnector_.turn(); }

 private:
  class LoginProbe;

  void OnSocketConnected() override;
  void OnSocketClosed(std::string why, bool by_us) override;

  void Connect(size_t turn) override;
  std::optional<BootTime> WaitingSince() override;
  void GiveUp(absl::Duration waited) override;
  std::shared_ptr<void> Probe(size_t turn, std::function<void()> answered) override;

  absl::Status MakeSocket();
  void ConnectToServer(size_t turn);
  void LogIn();
  void Authenticate(const RedisUrl& login, std::function<void(const redisReply*)> fn);
  void CheckLoginFiles();
  void Ended(const std::string& why);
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
  size_t due_ = 0;          // replies that have not come
  BootTime last_progress_;  // the last reply, or the first command after all were answered
};

// What a Redis reply says as text; "" for what is none.
absl::string_view TextOf(const redisReply* reply);
bool IsError(const redisReply* reply);
// Whether it is an error about the server's present state, such as LOADING or BUSY. It says nothing
// about what the server supports.
bool IsTransientError(const redisReply* reply);
// Of an array.
std::vector<std::string> TextsOf(const redisReply& array);

}  // namespace holdfast::redis
