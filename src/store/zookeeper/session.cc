// SPDX-License-Identifier: Apache-2.0
#include "src/store/zookeeper/session.h"

#include <fcntl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <utility>

#include "absl/strings/str_cat.h"

namespace holdfast::zookeeper {
namespace {

constexpr int kAnswersPerTurn = 256;

}  // namespace

// Polls a descriptor of our own for the client's socket: the client closes its own whenever it
// likes, and another thread may have the same number a moment later.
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
  zoo_set_debug_level(static_cast<ZooLogLevel>(0));  // what went wrong is said in our own words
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
  AnswerRefused();
  int code = why_.empty() && events != 0 ? Process(events) : ZOK;
  if (begun_ && !told_begun_ && code == ZOK && why_.empty() && owner_ != nullptr) {
    told_begun_ = true;
    owner_->OnSessionBegun();
  }
  if (code == ZOK && why_.empty() && handle_ != nullptr) code = Arm();
  inside_ = false;
  if (code != ZOK && why_.empty()) why_ = WhyEnded(code);
  if (why_.empty()) return;
  Close();
  if (owner_ != nullptr) std::exchange(owner_, nullptr)->OnSessionEnded(why_);
}

// The client reads one answer a call.
int Session::Process(int events) {
  for (int i = 0; i < kAnswersPerTurn && why_.empty(); ++i) {
    const int code = zookeeper_process(handle_, events);
    if (code == ZNOTHING) break;
    if (code != ZOK) return code;
  }
  return ZOK;
}

int Session::Arm() {
  asked_ = false;
  // It would connect anew.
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
      // A broken socket is left to the client, too, which then knows.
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
  if (inside_ || !asked_ || !why_.empty() || handle_ == nullptr) return;
  inside_ = true;
  const int code = Arm();
  inside_ = false;
  if (code != ZOK) Break(WhyEnded(code));
}

void Session::AnswerRefused() {
  for (const auto& answer : std::exchange(refused_, {})) answer();
}

void Session::Close() {
  if (closing_) return;
  closing_ = true;
  timer_.Stop();
  // Without that, the client would say goodbye, wait for an answer, and wait.
  if (poll_ != nullptr) shutdown(poll_->fd, SHUT_RDWR);
  if (handle_ != nullptr) zookeeper_close(std::exchange(handle_, nullptr));
  while (!refused_.empty()) AnswerRefused();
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

}  // namespace holdfast::zookeeper
