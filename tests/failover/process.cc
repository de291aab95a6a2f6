// SPDX-License-Identifier: Apache-2.0
#include "tests/failover/process.h"

#include <hiredis/async.h>
#include <hiredis/sds.h>

#include <algorithm>
#include <cstring>
#include <unordered_map>
#include <utility>

#include "absl/strings/escaping.h"
#include "src/store/beat_timer.h"
#include "tests/failover/scripts.h"

// NOLINTBEGIN(bugprone-reserved-identifier, readability-identifier-naming): the linker's names
extern "C" redisAsyncContext* __real_redisAsyncConnectWithOptions(const redisOptions* options);
extern "C" void __real_redisAsyncHandleWrite(redisAsyncContext* context);
// NOLINTEND(bugprone-reserved-identifier, readability-identifier-naming)

namespace holdfast::failover {

// A connection. It replaces the functions through which hiredis reads, writes and closes.
class Socket final : public Peer, public std::enable_shared_from_this<Socket> {
 public:
  static redisAsyncContext* Create(const std::string& host) {
    redisOptions options = {};
    options.type = REDIS_CONN_USERFD;
    options.endpoint.fd = REDIS_INVALID_FD;
    redisAsyncContext* const context = __real_redisAsyncConnectWithOptions(&options);
    static const redisContextFuncs kFunctions = [context] {
      redisContextFuncs functions = *context->c.funcs;
      functions.read = [](redisContext* c, char* to, size_t room) { return Of(c).Read(to, room); };
      functions.write = [](redisContext* c) { return Of(c).Write(); };
      functions.close = [](redisContext* c) { Of(c).OnFreed(); };
      return functions;
    }();
    const auto socket = std::make_shared<Socket>();
    socket->host_ = host;
    socket->context_ = context;
    socket->self_ = socket;
    context->c.funcs = &kFunctions;
    context->c.connection_type = REDIS_CONN_USERFD;
    context->c.privdata = newest = socket.get();
    return context;
  }

  void Connect(Process* process, uv_poll_t* poll) {
    process_ = process;
    world_ = &process->world_;
    poll_ = poll;
    random_ =
        world_->RandomFor(absl::StrCat(process->name_, host_, " ", ++process->connects_[host_]));
    std::erase_if(process->sockets_, [](const auto& socket) { return socket.expired(); });
    process->sockets_.push_back(self_);
    ToServer([this] {
      if (context_ == nullptr) return;
      if (world_->Now() >= process_->connects_from_) process_->dial_(host_, self_);
      ToDaemon([this] { OnConnected(); });
    });
  }

  void Send(std::string wire) override {
    if (closed_) return;
    ToDaemon([this, wire = std::move(wire)] {
      if (broken_) return;
      input_ += wire;
      while (context_ != nullptr && !input_.empty()) on_poll(poll_, 0, UV_READABLE);
    });
  }

  void Close() override {
    if (std::exchange(closed_, true)) return;
    ToDaemon([this] { Break(); });
  }

  // The daemon's end notices at once, and the server's does not.
  void BreakSoon() {
    if (context_ == nullptr || (context_->c.flags & REDIS_CONNECTED) == 0) return;
    broken_ = true;
    process_->At(world_->Now(), [self = self_] { self->Break(); });
  }

  // The store polls a socket right after it has created it.
  static inline thread_local Socket* newest = nullptr;
  uv_poll_cb on_poll = nullptr;

 private:
  static Socket& Of(redisContext* context) { return *static_cast<Socket*>(context->privdata); }

  void ToServer(const std::function<void()>& event) {
    process_->ToServer([this, self = shared_from_this(), event] {
      to_server_at_ =
          std::max({to_server_at_, world_->Now() + Latency(), process_->commands_from_});
      world_->At(to_server_at_, [self, event] { event(); });
    });
  }

  void ToDaemon(const std::function<void()>& event) {
    if (context_ == nullptr) return;
    process_->FromServer([this, self = self_, event] {
      to_daemon_at_ = std::max({to_daemon_at_, world_->Now() + Latency(), process_->replies_from_});
      process_->At(to_daemon_at_, [self, event] {
        if (self->context_ != nullptr) event();
      });
    });
  }

  absl::Duration Latency() { return absl::Microseconds(100 + random_() % 900); }

  void OnConnected() {
    if (on_commands == nullptr) {
      SetError(REDIS_ERR_IO, "Connection refused");
      context_->errstr = context_->c.errstr;
      return redisAsyncFree(context_);
    }
    context_->c.flags |= REDIS_CONNECTED | REDIS_IN_CALLBACK;
    context_->onConnectNC(context_, REDIS_OK);
    context_->c.flags &= ~REDIS_IN_CALLBACK;
    if ((context_->c.flags & REDIS_FREEING) != 0) return redisAsyncFree(context_);
    on_poll(poll_, 0, UV_WRITABLE);
  }

  void Break() {
    broken_ = true;
    if (context_ != nullptr) on_poll(poll_, 0, UV_READABLE);
  }

  void SetError(int error, const char* text) {
    context_->c.err = error;
    std::snprintf(context_->c.errstr, sizeof context_->c.errstr, "%s", text);
  }

  ssize_t Read(char* to, size_t room) {
    if (broken_) {
      SetError(REDIS_ERR_EOF, "Server closed the connection");
      return -1;
    }
    const size_t size = input_.copy(to, room);
    input_.erase(0, size);
    return static_cast<ssize_t>(size);
  }

  ssize_t Write() {
    const absl::string_view wire(context_->c.obuf, sdslen(context_->c.obuf));
    if (!broken_ && !process_->killed_) {
      std::vector<Args> commands = ParseCommands(wire);
      if (world_->with_transcript()) std::ranges::for_each(commands, [&](auto& c) { Note(c); });
      ToServer([this, commands = std::move(commands)]() mutable {
        if (!closed_) on_commands(std::move(commands));
      });
    }
    return std::ssize(wire);
  }

  void Note(const Args& command) {
    std::string line;
    for (const std::string& arg : command) {
      absl::StrAppend(&line, " ",
                      arg.find("redis.") != std::string::npos ? LoadScript(arg)
                      : arg.empty()                           ? "''"
                                                              : absl::CHexEscape(arg));
    }
    world_->Note(process_->name_, " > ", host_, line);
  }

  void OnFreed() {
    context_ = nullptr;
    world_->After(absl::ZeroDuration(), [last = std::move(self_)] {});
  }

  std::shared_ptr<Socket> self_;          // while hiredis has it
  redisAsyncContext* context_ = nullptr;  // null once the daemon has closed it
  Process* process_ = nullptr;            // valid while `context_` is
  World* world_ = nullptr;
  uv_poll_t* poll_ = nullptr;
  std::mt19937_64 random_;
  std::string host_;
  std::string input_;
  BootTime to_server_at_;
  BootTime to_daemon_at_;
  bool closed_ = false;  // by the server
  bool broken_ = false;  // as the daemon sees it
};

struct Libuv {
  static Process& Of(const uv_loop_t* loop) { return *static_cast<Process*>(loop->data); }
  static void Close(uv_handle_t* handle, uv_close_cb closed) {
    timers.erase(handle);
    polls.erase(handle);
    Of(handle->loop).close_callbacks_.emplace_back([=] { closed(handle); });
  }

  static inline thread_local std::unordered_map<const void*, uint64_t>
      timers;  // active: the number of the start
  static inline thread_local uint64_t starts = 0;
  static inline thread_local std::unordered_map<const void*, Socket*> polls;
};

Process::Process(World* world, std::string name, Dial dial, std::function<void()> end_iteration)
    : world_(*world),
      name_(std::move(name)),
      dial_(std::move(dial)),
      end_iteration_(std::move(end_iteration)) {
  loop_.data = this;
  // Heartbeats count from the first one of the program, which must not depend on the first seed.
  // Each scenario starts its first process at the same time.
  BeatTimer(&loop_, [] {}).StartAligned(absl::Seconds(1));
}

Process::~Process() {
  *running_ = false;
  for (const auto& callback : close_callbacks_) callback();
}

void Process::At(BootTime time, std::function<void()> event) {
  world_.At(time, [this, running = running_, event = std::move(event)]() mutable {
    if (!*running) return;
    // Behind the events that were put off before it, so that a connection's bytes stay in order.
    if (world_.Now() < paused_until_) return At(paused_until_, std::move(event));
    Run(event);
    if (*running) end_iteration_();
  });
}

void Process::Exit(bool cleanly) {
  *running_ = false;
  killed_ = !cleanly;
}

void Process::BreakConnections(absl::Duration span) {
  connects_from_ = world_.Now() + span;
  for (const std::weak_ptr<Socket>& weak : sockets_) {
    if (const std::shared_ptr<Socket> socket = weak.lock()) socket->BreakSoon();
  }
}

// NOLINTBEGIN(bugprone-reserved-identifier, readability-identifier-naming): the linker's names
extern "C" {

uint64_t __wrap_uv_now(const uv_loop_t* loop) {
  return static_cast<uint64_t>(Libuv::Of(loop).world().Now().nanos() / 1'000'000);
}

void __wrap_uv_close(uv_handle_t* handle, uv_close_cb closed) { Libuv::Close(handle, closed); }

int __wrap_uv_is_active(const uv_handle_t* handle) {
  return Libuv::timers.contains(handle) ? 1 : 0;
}

int __wrap_uv_timer_init(uv_loop_t* loop, uv_timer_t* timer) {
  timer->loop = loop;
  return 0;
}

int __wrap_uv_timer_start(uv_timer_t* timer, uv_timer_cb fire, uint64_t ms, uint64_t /*repeat*/) {
  const uint64_t start = Libuv::timers[timer] = ++Libuv::starts;
  Process& process = Libuv::Of(timer->loop);
  process.At(process.world().Now() + absl::Milliseconds(ms), [=] {
    const auto it = Libuv::timers.find(timer);
    if (it == Libuv::timers.end() || it->second != start) return;
    Libuv::timers.erase(it);
    fire(timer);
  });
  return 0;
}

int __wrap_uv_timer_stop(uv_timer_t* timer) {
  Libuv::timers.erase(timer);
  return 0;
}

int __wrap_uv_poll_init_socket(uv_loop_t* loop, uv_poll_t* poll, uv_os_sock_t /*socket*/) {
  poll->loop = loop;
  Libuv::polls[poll] = Socket::newest;
  Socket::newest->Connect(&Libuv::Of(loop), poll);
  return 0;
}

int __wrap_uv_poll_start(uv_poll_t* poll, int /*events*/, uv_poll_cb on_poll) {
  Libuv::polls.at(poll)->on_poll = on_poll;
  return 0;
}

redisAsyncContext* __wrap_redisAsyncConnectWithOptions(const redisOptions* options) {
  return Socket::Create(options->endpoint.tcp.ip);
}

// hiredis would ask the kernel whether the connection is established.
void __wrap_redisAsyncHandleWrite(redisAsyncContext* context) {
  if ((context->c.flags & REDIS_CONNECTED) != 0) __real_redisAsyncHandleWrite(context);
}

}  // extern "C"
// NOLINTEND(bugprone-reserved-identifier, readability-identifier-naming)

}  // namespace holdfast::failover
