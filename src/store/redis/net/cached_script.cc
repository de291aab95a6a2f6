// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/net/cached_script.h"

#include "absl/strings/match.h"

namespace holdfast::redis {
namespace {

bool IsNoScript(const redisReply* reply) {
  return reply != nullptr && reply->type == REDIS_REPLY_ERROR &&
         absl::StartsWith(absl::string_view(reply->str, reply->len), "NOSCRIPT");
}

}  // namespace

void CachedScript::Call(std::vector<std::string> arguments, OnReply on_reply) {
  waiting_.push_back({std::move(arguments), std::move(on_reply)});
  SendWaiting();
}

void CachedScript::Forget() {
  digest_.clear();
  load_sent_ = false;
}

void CachedScript::SendWaiting() {
  for (; in_flight_.empty() && !refused_.empty(); refused_.pop_back()) {
    waiting_.push_front(std::move(refused_.back()));
  }
  while (refused_.empty() && !waiting_.empty()) {
    if (!load_sent_) Load();
    Request request = std::move(waiting_.front());
    waiting_.pop_front();
    std::vector<absl::string_view> words = {digest_.empty() ? "EVAL" : "EVALSHA",
                                            digest_.empty() ? text_ : std::as_const(digest_)};
    words.insert(words.end(), request.arguments.begin(), request.arguments.end());
    if (send_(words, [this](const redisReply* reply) { OnResponse(reply); })) {
      in_flight_.push_back(std::move(request));
    } else {
      request.on_reply(nullptr);
    }
  }
}

void CachedScript::Load() {
  load_sent_ = send_({"SCRIPT", "LOAD", text_}, [this](const redisReply* reply) {
    if (reply != nullptr && reply->type == REDIS_REPLY_STRING) {
      digest_.assign(reply->str, reply->len);
    }
  });
}

void CachedScript::OnResponse(const redisReply* reply) {
  Request request = std::move(in_flight_.front());
  in_flight_.pop_front();
  if (IsNoScript(reply)) {
    Forget();
    refused_.push_back(std::move(request));
  } else {
    if (reply != nullptr && !refused_.empty()) FailRefused();
    request.on_reply(reply);
  }
  SendWaiting();
}

void CachedScript::FailRefused() {
  std::string why = "NOSCRIPT the server's scripts were flushed and reloaded during a call";
  redisReply error = {};
  error.type = REDIS_REPLY_ERROR;
  error.str = why.data();
  error.len = why.size();
  for (const Request& request : std::exchange(refused_, {})) request.on_reply(&error);
}

}  // namespace holdfast::redis
