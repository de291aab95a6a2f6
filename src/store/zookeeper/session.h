// SPDX-License-Identifier: Apache-2.0
//
// One session with one ZooKeeper server: the C client's handle, driven by the loop. The client's
// own reconnection is not used, because it blocks while it resolves names and has no backoff. A
// session that breaks has ended, and its owner makes a new one.
//
//   auto session = Session::Make(options, loop, &owner);   // OnSessionBegun or OnSessionEnded
//   session->Get("/a", /*watch=*/false, [](Answer answer) {...});
//
// A session is left to time out at the server, because closing it would block.
//
// Threading: the loop's thread. Each request gets one response, never from within the call, and
// before OnSessionEnded. No response follows End().
#pragma once

#include <zookeeper/zookeeper.h>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/time/time.h"
#include "src/store/uv_timer.h"

namespace holdfast::zookeeper {

// Steps that ZooKeeper applies atomically (a "multi").
struct Transaction {
  struct Step {
    enum class Kind { kCheck, kCreate, kSet, kDelete };
    Kind kind;
    std::string path;
    std::string data = {};
    int version = -1;  // the expected version; -1: any
    int mode = 0;      // of kCreate
  };
  std::vector<Step> steps;

  // Each returns the index of its step.
  size_t Check(std::string path) { return Add({Step::Kind::kCheck, std::move(path)}); }
  size_t Create(std::string path, std::string data, int mode) {
    return Add({Step::Kind::kCreate, std::move(path), std::move(data), -1, mode});
  }
  size_t Set(std::string path, std::string data, int version) {
    return Add({Step::Kind::kSet, std::move(path), std::move(data), version});
  }
  size_t Delete(std::string path, int version) {
    return Add({Step::Kind::kDelete, std::move(path), "", version});
  }

 private:
  size_t Add(Step step) {
    steps.push_back(std::move(step));
    return steps.size() - 1;
  }
};

struct Outcome {
  int code = ZOK;            // of the failed step, or of the request if there was no response
  size_t failed_step = 0;    // if a step failed
  struct Stat stat = {};     // of the last node that was set
  std::string created = {};  // the path of the last node that was created
};
using OnOutcome = std::function<void(Outcome)>;

// The response to a request for one node. Fields that were not requested are empty.
struct Answer {
  int code = ZOK;  // one of ZOO_ERRORS
  std::string data = {};
  struct Stat stat = {};
  std::string path = {};  // of the created node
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
    // `why` is for the log and for clients. No callback follows.
    virtual void OnSessionEnded(const std::string& why) = 0;
    // A node that was read with `watch` has changed. A watch fires once, and must then be set
    // again.
    virtual void OnNodeChanged(const std::string& path) = 0;
  };

  static std::shared_ptr<Session> Make(Options options, uv_loop_t* loop, Owner* owner);
  ~Session();

  // Every path is absolute. With `watch`, OnNodeChanged reports the next change.
  void Get(const std::string& path, bool watch, OnAnswer on_answer);
  // Can watch a node that does not exist.
  void Exists(const std::string& path, bool watch, OnAnswer on_answer);
  void Children(const std::string& path, bool watch, OnAnswer on_answer);
  // `mode`: ZOO_PERSISTENT and so on.
  void Create(const std::string& path, int mode, OnAnswer on_answer);
  void Set(const std::string& path, OnAnswer on_answer);  // empties the data, at any version
  void Delete(const std::string& path, OnAnswer on_answer);
  // Cancels what Get() or Exists() set up, at the server and in the client.
  void RemoveWatch(const std::string& path);
  void Run(const Transaction& transaction, OnOutcome on_outcome);

  // Sends the requests that were made outside a callback.
  void Flush();
  // Ends the session. OnSessionEnded follows soon.
  void Break(std::string why);
  // Ends the session without any further callback.
  void End();

  bool ended() const { return owner_ == nullptr; }
  // How many requests have had their response.
  uint64_t responses() const { return responses_; }
  void CountResponse() { ++responses_; }  // for the C client's callbacks

 private:
  struct Poll;

  Session(Options options, uv_loop_t* loop, Owner* owner);
  static void OnWatch(zhandle_t* handle, int type, int state, const char* path, void* context);

  void Drive(int events);
  int Process(int events);
  // Polls for the events and the timeout that the client needs.
  int Arm();
  void Close();
  std::string WhyEnded(int code) const;
  // Calls `send` with the client's callback data. If the client refuses the request, it fails
  // later.
  template <typename Call>
  void Submit(Call* call, const std::function<int(const void* call)>& send);
  void FailRefused();
  // With a login, new nodes are accessible only to that user.
  const ACL_vector* acl() const;
  bool takes_requests() const { return handle_ != nullptr && !closing_; }

  const Options options_;
  uv_loop_t* const loop_;
  Owner* owner_;  // null: ended
  zhandle_t* handle_ = nullptr;
  Poll* poll_ = nullptr;  // freed by its close callback
  UvTimer timer_;
  uint64_t responses_ = 0;
  bool begun_ = false;
  bool reported_begun_ = false;
  bool has_new_requests_ = false;               // since the last Arm()
  bool inside_ = false;                         // the client's code is on the stack
  bool closing_ = false;                        // the handle is being closed
  std::string why_;                             // set once the session must end
  std::vector<std::function<void()>> refused_;  // the callbacks of refused requests
};

}  // namespace holdfast::zookeeper
