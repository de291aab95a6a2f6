// SPDX-License-Identifier: Apache-2.0
//
// Calls one Lua script on one connection: by its text until the server has loaded it, and then by
// its digest. Scripts that change locks use scripting/pipeline.h instead.
//
// The calls are carried out in order, and at most once. After SCRIPT FLUSH they are repeated, so
// other commands may overtake them. If another client reloads the script between two calls in
// flight, the earlier one fails with NOSCRIPT.
#pragma once

#include <hiredis/hiredis.h>

#include <deque>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/string_view.h"
#include "absl/types/span.h"

namespace holdfast::redis {

class CachedScript {
 public:
  using OnReply = std::function<void(const redisReply*)>;
  // As Connection::Call().
  using Send = std::function<bool(absl::Span<const absl::string_view>, OnReply)>;

  CachedScript(std::string text, Send send) : text_(std::move(text)), send_(std::move(send)) {}
  CachedScript(const CachedScript&) = delete;
  CachedScript& operator=(const CachedScript&) = delete;

  // `arguments` begin with the number of keys. `on_reply` is called once, with null if the
  // connection is down, which may be at once.
  void Call(std::vector<std::string> arguments, OnReply on_reply);
  // The server may no longer have the script.
  void Forget();

 private:
  struct Request {
    std::vector<std::string> arguments;
    OnReply on_reply;
  };

  void SendWaiting();
  void Load();
  void OnResponse(const redisReply* reply);
  void FailRefused();

  const std::string text_;
  const Send send_;
  std::string digest_;  // empty: calls carry the text
  bool load_sent_ = false;
  std::deque<Request> refused_;  // with NOSCRIPT; nothing is sent while there are any
  std::deque<Request> in_flight_;
  std::deque<Request> waiting_;
};

}  // namespace holdfast::redis
