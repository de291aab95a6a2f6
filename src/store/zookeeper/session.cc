// SPDX-License-Identifier: Apache-2.0
#include "src/store/zookeeper/session.h"

#include <fcntl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <utility>

#include "absl/strings/str_cat.h"

namespace holdfast::zookeeper {
namespace {

constexpr int kResponsesPerIteration = 256;

struct NodeCall {
  Session* session;
  OnAnswer on_answer;
};

// Includes the buffers into which the client writes the transaction's outcome.
struct TransactionCall {
  Session* session;
  OnOutcome on_outcome;
  std::vector<zoo_op_result_t> results;
  struct Stat stat = {};
  std::string created = {};
};

void Finish(const void* data, Answer answer) {
  const std::unique_ptr<const NodeCall> call(static_cast<const NodeCall*>(data));
  call->session->CountResponse();
  if (call->on_answer != nullptr && !call->session->ended()) call->on_answer(std::move(answer));
}

void OnData(int code, const char* value, int size, const struct Stat* stat, const void* call) {
  Answer answer{.code = code};
  if (code == ZOK && value != nullptr && size > 0) {
    answer.data.assign(value, static_cast<size_t>(size));
  }
  if (code == ZOK) answer.stat = *stat;
  Finish(call, std::move(answer));
}

void OnStat(int code, const struct Stat* stat, const void* call) {
  Answer answer{.code = code};
  if (code == ZOK) answer.stat = *stat;
  Finish(call, std::move(answer));
}

void OnChildren(int code, const struct String_vector* names, const void* call) {
  Answer answer{.code = code};
  if (code == ZOK) answer.children.assign(names->data, names->data + names->count);
  Finish(call, std::move(answer));
}

void OnCreated(int code, const char* path, const struct Stat* stat, const void* call) {
  Answer answer{.code = code};
  if (code == ZOK) {
    answer.path = path;
    answer.stat = *stat;
  }
  Finish(call, std::move(answer));
}

void OnTransaction(int code, const void* data) {
  const std::unique_ptr<TransactionCall> call(
      const_cast<TransactionCall*>(static_cast<const TransactionCall*>(data)));
  Outcome outcome{.code = code, .stat = call->stat, .created = call->created.c_str()};
  while (code != ZOK && outcome.failed_step + 1 < call->results.size() &&
         call->results[outcome.failed_step].err != code) {
    ++outcome.failed_step;
  }
  call->session->CountResponse();
  if (call->on_outcome != nullptr && !call->session->ended()) call->on_outcome(std::move(outcome));
}

void Refuse(NodeCall* call, int code) { Finish(call, {.code = code}); }
void Refuse(TransactionCall* call, int code) { OnTransaction(code, call); }

}  // namespace

// Polls a duplicate of the client's socket. The client may close its own descriptor at any time,
// and another thread may then get the same number.
struct Session::Poll {
  uv_poll_t poll = {};
  int fd = -1;
  int events = 0;
};

std::shared_ptr<Session> Session::Make(Options options, uv_loop_t* loop, Owner* owner) {
  std::shared_ptr<Session> session(new Session(std::move(options), loop, owner));
  session->timer_.Start(absl::ZeroDuration());
  return session;
}

Session::Session(Options options, uv_loop_t* loop, Owner* owner)
    : options_(std::move(options)), loop_(loop), owner_(owner), timer_(loop, [this] { Drive(0); }) {
  zoo_set_debug_level(static_cast<ZooLogLevel>(0));  // errors are reported by WhyEnded()
  handle_ = zookeeper_init(options_.server.c_str(), OnWatch,
                           static_cast<int>(absl::ToInt64Milliseconds(options_.timeout)), nullptr,
                           this, ZOO_NO_LOG_CLIENTENV);
  if (handle_ == nullptr) {
    why_ = absl::StrCat("the ZooKeeper client rejected the address ", options_.server);
  } else {
    zoo_set_servers_resolution_delay(handle_, -1);
  }
}

Session::~Session() { End(); }

void Session::OnWatch(zhandle_t* handle, int type, int state, const char* path, void* context) {
  auto* const self = static_cast<Session*>(context);
  if (type != ZOO_SESSION_EVENT) {
    if (self->owner_ != nullptr && !self->closing_) self->owner_->OnNodeChanged(path);
  } else if (state == ZOO_CONNECTED_STATE && !self->begun_) {
    self->begun_ = true;
    if (!self->options_.login.empty()) {
      zoo_add_auth(handle, "digest", self->options_.login.data(),
                   static_cast<int>(self->options_.login.size()), nullptr, nullptr);
    }
  }
}

void Session::Drive(int events) {
  if (inside_) return;
  const std::shared_ptr<Session> self = shared_from_this();
  inside_ = true;
  FailRefused();
  int code = why_.empty() && events != 0 ? Process(events) : ZOK;
  if (begun_ && !reported_begun_ && code == ZOK && why_.empty() && owner_ != nullptr) {
    reported_begun_ = true;
    owner_->OnSessionBegun();
  }
  if (code == ZOK && why_.empty() && handle_ != nullptr) code = Arm();
  inside_ = false;
  if (code != ZOK && why_.empty()) why_ = WhyEnded(code);
  if (why_.empty()) return;
  Close();
  if (owner_ != nullptr) std::exchange(owner_, nullptr)->OnSessionEnded(why_);
}

// The client reads one response in each call.
int Session::Process(int events) {
  for (int i = 0; i < kResponsesPerIteration && why_.empty(); ++i) {
    const int code = zookeeper_process(handle_, events);
    if (code == ZNOTHING) break;
    if (code != ZOK) return code;
  }
  return ZOK;
}

int Session::Arm() {
  has_new_requests_ = false;
  // In these states the client would reconnect by itself.
  const int state = zoo_state(handle_);
  if (poll_ != nullptr && (state == 0 || state == ZOO_NOTCONNECTED_STATE)) return ZCONNECTIONLOSS;
  int fd = -1;
  int interest = 0;
  timeval limit = {};
  const int code = zookeeper_interest(handle_, &fd, &interest, &limit);
  if (code != ZOK) return code;
  if (fd < 0) return ZCONNECTIONLOSS;
  if (poll_ == nullptr) {
    poll_ = new Poll;
    poll_->fd = fcntl(fd, F_DUPFD_CLOEXEC, 0);
    poll_->poll.data = this;
    if (poll_->fd < 0 || uv_poll_init(loop_, &poll_->poll, poll_->fd) != 0) {
      if (poll_->fd >= 0) close(poll_->fd);
      delete std::exchange(poll_, nullptr);
      return ZSYSTEMERROR;
    }
  }
  const int events = ((interest & ZOOKEEPER_READ) != 0 ? UV_READABLE : 0) |
                     ((interest & ZOOKEEPER_WRITE) != 0 ? UV_WRITABLE : 0);
  if (events != poll_->events) {
    poll_->events = events;
    uv_poll_start(&poll_->poll, events, [](uv_poll_t* poll, int status, int ready) {
      // An error is passed on as readiness, so that the client finds it.
      const bool readable = status < 0 || (ready & UV_READABLE) != 0;
      const bool writable = status < 0 || (ready & UV_WRITABLE) != 0;
      static_cast<Session*>(poll->data)
          ->Drive((readable ? ZOOKEEPER_READ : 0) | (writable ? ZOOKEEPER_WRITE : 0));
    });
  }
  timer_.Start(absl::DurationFromTimeval(limit));
  return ZOK;
}

void Session::Flush() {
  if (inside_ || !has_new_requests_ || !why_.empty() || handle_ == nullptr) return;
  inside_ = true;
  const int code = Arm();
  inside_ = false;
  if (code != ZOK) Break(WhyEnded(code));
}

void Session::FailRefused() {
  for (const auto& answer : std::exchange(refused_, {})) answer();
}

void Session::Close() {
  if (closing_) return;
  closing_ = true;
  timer_.Stop();
  // Otherwise the client would send a close request and block for the response.
  if (poll_ != nullptr) shutdown(poll_->fd, SHUT_RDWR);
  if (handle_ != nullptr) zookeeper_close(std::exchange(handle_, nullptr));
  while (!refused_.empty()) FailRefused();
  if (poll_ == nullptr) return;
  uv_poll_stop(&poll_->poll);
  close(poll_->fd);
  uv_close(reinterpret_cast<uv_handle_t*>(&poll_->poll),
           [](uv_handle_t* handle) { delete reinterpret_cast<Poll*>(handle); });
  poll_ = nullptr;
}

void Session::Break(std::string why) {
  if (!why_.empty()) return;
  why_ = std::move(why);
  timer_.Start(absl::ZeroDuration());
}

void Session::End() {
  owner_ = nullptr;
  if (!inside_) return Close();
  Break("the daemon closed the session");
}

std::string Session::WhyEnded(int code) const {
  const std::string server = absl::StrCat("ZooKeeper at ", options_.server);
  if (code == ZAUTHFAILED || zoo_state(handle_) == ZOO_AUTH_FAILED_STATE) {
    return absl::StrCat(server,
                        " rejected the login; check the user and password in the store's URL");
  }
  if (code == ZOPERATIONTIMEOUT) return absl::StrCat(server, " does not respond");
  if (begun_) return absl::StrCat("the connection to ", server, " broke");
  return absl::StrCat(server, " accepts no connections, or has no quorum");
}

const ACL_vector* Session::acl() const {
  return options_.login.empty() ? &ZOO_OPEN_ACL_UNSAFE : &ZOO_CREATOR_ALL_ACL;
}

template <typename Call>
void Session::Submit(Call* call, const std::function<int(const void* call)>& send) {
  has_new_requests_ = true;
  const int code = takes_requests() ? send(call) : ZCLOSING;
  if (code == ZOK) return;
  refused_.push_back([call, code] { Refuse(call, code); });
  timer_.Start(absl::ZeroDuration());
}

void Session::Get(const std::string& path, bool watch, OnAnswer on_answer) {
  Submit(new NodeCall{this, std::move(on_answer)}, [&](const void* call) {
    return zoo_awget(handle_, path.c_str(), watch ? OnWatch : nullptr, this, OnData, call);
  });
}

void Session::Exists(const std::string& path, bool watch, OnAnswer on_answer) {
  Submit(new NodeCall{this, std::move(on_answer)}, [&](const void* call) {
    return zoo_awexists(handle_, path.c_str(), watch ? OnWatch : nullptr, this, OnStat, call);
  });
}

void Session::Children(const std::string& path, bool watch, OnAnswer on_answer) {
  Submit(new NodeCall{this, std::move(on_answer)}, [&](const void* call) {
    return zoo_awget_children(handle_, path.c_str(), watch ? OnWatch : nullptr, this, OnChildren,
                              call);
  });
}

void Session::Create(const std::string& path, int mode, OnAnswer on_answer) {
  Submit(new NodeCall{this, std::move(on_answer)}, [&](const void* call) {
    return zoo_acreate2(handle_, path.c_str(), "", 0, acl(), mode, OnCreated, call);
  });
}

void Session::Set(const std::string& path, OnAnswer on_answer) {
  Submit(new NodeCall{this, std::move(on_answer)}, [&](const void* call) {
    return zoo_aset(handle_, path.c_str(), "", 0, -1, OnStat, call);
  });
}

void Session::Delete(const std::string& path, OnAnswer on_answer) {
  Submit(new NodeCall{this, std::move(on_answer)}, [&](const void* call) {
    const auto done = [](int code, const void* data) { Finish(data, {.code = code}); };
    return zoo_adelete(handle_, path.c_str(), -1, done, call);
  });
}

void Session::RemoveWatch(const std::string& path) {
  if (!takes_requests()) return;
  has_new_requests_ = true;
  const void_completion_t ignore = [](int, const void*) {};
  // The client declares a pointer to a completion, but calls the argument itself.
  zoo_aremove_all_watches(handle_, path.c_str(), ZWATCHTYPE_DATA, /*local=*/0,
                          reinterpret_cast<void_completion_t*>(ignore), nullptr);
}

void Session::Run(const Transaction& transaction, OnOutcome on_outcome) {
  constexpr size_t kLongestSequence = 12;
  using Kind = Transaction::Step::Kind;
  auto* const call = new TransactionCall{this, std::move(on_outcome), {}};
  call->results.resize(transaction.steps.size());
  std::vector<zoo_op_t> ops(transaction.steps.size());
  for (size_t i = 0; i < ops.size(); ++i) {
    const Transaction::Step& step = transaction.steps[i];
    const auto size = static_cast<int>(step.data.size());
    switch (step.kind) {
      case Kind::kCheck:
        zoo_check_op_init(&ops[i], step.path.c_str(), step.version);
        break;
      case Kind::kCreate:
        call->created.assign(step.path.size() + kLongestSequence, '\0');
        zoo_create_op_init(&ops[i], step.path.c_str(), step.data.data(), size, acl(), step.mode,
                           nullptr, 0);
        break;
      case Kind::kSet:
        zoo_set_op_init(&ops[i], step.path.c_str(), step.data.data(), size, step.version,
                        &call->stat);
        break;
      case Kind::kDelete:
        zoo_delete_op_init(&ops[i], step.path.c_str(), step.version);
        break;
    }
  }
  for (size_t i = ops.size(); i-- > 0;) {
    if (transaction.steps[i].kind != Kind::kCreate) continue;
    ops[i].create_op.buf = call->created.data();
    ops[i].create_op.buflen = static_cast<int>(call->created.size());
    break;
  }
  Submit(call, [&](const void* data) {
    return zoo_amulti(handle_, static_cast<int>(ops.size()), ops.data(), call->results.data(),
                      OnTransaction, data);
  });
}

}  // namespace holdfast::zookeeper
