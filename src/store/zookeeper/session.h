// SPDX-License-Identifier: Apache-2.0
//
// One session with one ZooKeeper server: the C client's handle, driven by the loop. The client's
// own way of connecting anew is not used, for it resolves names while everything waits, and has no
// back-off. So a session that breaks is over, and whoever wants another makes one.
//
//   auto session = Session::Make(options, loop, &owner);   // OnSessionBegun or OnSessionEnded
//   session->Get("/a", [](Answer answer) {...});
//
// A session is never closed at the server, which would wait for an answer: it times out there.
//
// Threading: all on the thread of the loop. Every request is answered once, never from within the
// call, and before OnSessionEnded; but after End() none is.
#pragma once

#include <zookeeper/zookeeper.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "src/store/uv_timer.h"
#include "src/store/zookeeper/transaction.h"

namespace holdfast::zookeeper {

// To a request for one node; what it does not ask for is empty.
struct Answer {
  int code = ZOK;  // one of ZOO_ERRORS
  std::string data = {};
  struct Stat stat = {};
  std::string path = {};  // of what was created
  std::vector<std::string> children = {};
};
using OnAnswer = std::function<void(Answer)>;

class Session final : public std::enable_shared_from_this<Session> {
 public:
  struct Options {
    std::string server;  // an address and a port: "127.0.0.1:2181", "::1:2181"
    std::string login;   // "user:password"; empty: none
    absl::Duration timeout;
  };
  class Owner {
   public:
    virtual ~Owner() = default;
    virtual void OnSessionBegun() = 0;
    // `why`, for the log and for clients. Nothing comes after it.
    virtual void OnSessionEnded(const std::string& why) = 0;
    // Of a node that was asked for with `watch`: once, then it has to be asked for again.
    virtual void OnNodeChanged(const std::string& path) = 0;
  };

  static std::shared_ptr<Session> Make(Options options, uv_loop_t* loop, Owner* owner);
  ~Session();

  // Every path is absolute. `watch`: the next change is told by OnNodeChanged.
  void Get(const std::string& path, bool watch, OnAnswer on_answer);
  // Can watch a node that is not there.
  void Exists(const std::string& path, bool watch, OnAnswer on_answer);
  void Children(const std::string& path, bool watch, OnAnswer on_answer);
  // `mode`: ZOO_PERSISTENT and so on.
  void Create(const std::string& path, int mode, OnAnswer on_answer);
  void Set(const std::string& path, OnAnswer on_answer);  // to nothing, whatever it says
  void Delete(const std::string& path, OnAnswer on_answer);
  // Cancels what Get() or Exists() set up, at the server and in the client.
  void RemoveWatch(const std::string& path);
  void Run(const Transaction& transaction, OnOutcome on_outcome);

  // After requests that were not made from within a callback.
  void Flush();
  // Breaks it; OnSessionEnded follows, soon.
  void Break(std::string why);
  // Ends it without a word to anybody.
  void End();

  bool ended() const { return owner_ == nullptr; }

 private:
  struct Poll;

  Session(Options options, uv_loop_t* loop, Owner* owner);
  static void OnWatch(zhandle_t* handle, int type, int state, const char* path, void* context);

  void Drive(int events);
  int Process(int events);
  // Asks the client what it waits for.
  int Arm();
  void Close();
  std::string WhyEnded(int code) const;
  // Calls `send` with the client's callback data; a request that is not taken is answered later.
  template <typename Call>
  void Ask(Call* call, const std::function<int(const void* call)>& send);
  void AnswerRefused();
  // Whoever logs in keeps what he makes for himself.
  const ACL_vector* acl() const;
  bool takes_requests() const { return handle_ != nullptr && !closing_; }

  const Options options_;
  uv_loop_t* const loop_;
  Owner* owner_;  // null: ended
  zhandle_t* handle_ = nullptr;
  Poll* poll_ = nullptr;  // freed by its close callback
  UvTimer timer_;
  bool begun_ = false;
  bool told_begun_ = false;
  bool asked_ = false;                          // since the client was last asked what it waits for
  bool inside_ = false;                         // the client's code is on the stack
  bool closing_ = false;                        // the handle is about to be gone
  std::string why_;                             // not empty: it shall end
  std::vector<std::function<void()>> refused_;  // their answers
};

}  // namespace holdfast::zookeeper
