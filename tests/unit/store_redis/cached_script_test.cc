// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/net/cached_script.h"

#include <gtest/gtest.h>

#include "absl/strings/str_cat.h"

namespace holdfast::redis {
namespace {

// The fixture is the server. It logs the calls that it carries out, and what their callers hear.
class CachedScriptTest : public ::testing::Test {
 protected:
  void SetUp() override {
    Call("first");
    ServeAll();
    ASSERT_EQ(std::exchange(ran_, ""), "EVAL:first ");
    heard_.clear();
  }

  void Call(const std::string& name) {
    script_.Call({"0", name}, [this, name](const redisReply* reply) {
      const bool failed = reply != nullptr && reply->type == REDIS_REPLY_ERROR;
      absl::StrAppend(&heard_, name, reply == nullptr ? ":down " : failed ? ":failed " : " ");
    });
  }

  void Serve() {
    const auto [words, on_reply] = sent_.front();
    sent_.pop_front();
    if (!connected_) return on_reply(nullptr);
    loaded_ = loaded_ || words[0] != "EVALSHA";
    if (loaded_ && words[0] != "SCRIPT") absl::StrAppend(&ran_, words[0], ":", words.back(), " ");
    std::string text = loaded_ ? "digest" : "NOSCRIPT No matching script";
    redisReply reply = {};
    reply.type = loaded_ ? REDIS_REPLY_STRING : REDIS_REPLY_ERROR;
    reply.str = text.data();
    reply.len = text.size();
    on_reply(&reply);
  }

  void ServeAll() {
    while (!sent_.empty()) Serve();
  }

  // Leaves "a" refused, "b" in flight and "c" unsent.
  void FlushUnderThreeCalls() {
    loaded_ = false;
    Call("a");
    Call("b");
    Serve();
    Call("c");
  }

  bool connected_ = true;
  bool loaded_ = false;
  std::string ran_;
  std::string heard_;
  std::deque<std::pair<std::vector<std::string>, CachedScript::OnReply>> sent_;
  CachedScript script_{"return 0", [this](auto words, const auto& on_reply) {
                         if (connected_)
                           sent_.emplace_back(std::vector<std::string>(words.begin(), words.end()),
                                              on_reply);
                         return connected_;
                       }};
};

TEST_F(CachedScriptTest, CallsKeepTheirOrderThroughAFlush) {
  FlushUnderThreeCalls();
  ServeAll();
  Call("d");
  ServeAll();
  EXPECT_EQ(ran_, "EVAL:a EVAL:b EVAL:c EVALSHA:d ");
  EXPECT_EQ(heard_, "a b c d ");
}

TEST_F(CachedScriptTest, ACallThatWasOvertakenFails) {
  FlushUnderThreeCalls();
  loaded_ = true;
  ServeAll();
  EXPECT_EQ(ran_, "EVALSHA:b EVAL:c ");
  EXPECT_EQ(heard_, "a:failed b c ");
}

TEST_F(CachedScriptTest, NoCallOutlivesItsConnection) {
  FlushUnderThreeCalls();
  connected_ = false;
  ServeAll();
  connected_ = true;
  Call("d");
  ServeAll();
  EXPECT_EQ(ran_, "EVAL:d ");
  EXPECT_EQ(heard_, "b:down a:down c:down d ");
}

}  // namespace
}  // namespace holdfast::redis
