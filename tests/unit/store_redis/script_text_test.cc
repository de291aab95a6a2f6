// SPDX-License-Identifier: Apache-2.0
//
// What a server loads: the scripts' words are replaced whole, and none is left over.
#include "src/store/redis/scripting/script_text.h"

#include <gtest/gtest.h>

#include <string>

#include "src/store/redis/scripting/script_set.h"
#include "src/store/redis/scripting/words.h"

namespace holdfast::redis {
namespace {

std::string FilledIn(absl::string_view source) {
  std::string out;
  AppendFilledIn(source, {{"MAX", "7"}, {"MAX_COUNT", "9"}, {"FIELD_HOLD", "'#h'"}}, &out);
  return out;
}

TEST(ScriptTextTest, AWordIsReplacedWhole) {
  EXPECT_EQ(FilledIn("if MAX_COUNT > MAX then"), "if 9 > 7 then\n");
  EXPECT_EQ(FilledIn("k[FIELD_HOLD..id]=A[at+MAX]"), "k['#h'..id]=A[at+7]\n");
  EXPECT_EQ(FilledIn("local myMAX, MAXimum, kMAX = 1"), "local myMAX, MAXimum, kMAX = 1\n");
}

TEST(ScriptTextTest, WhatIsQuotedStays) {
  EXPECT_EQ(FilledIn("call('HSET', \"MAX\")"), "call('HSET', \"MAX\")\n");
  EXPECT_EQ(FilledIn("f('it\\'s -- MAX', MAX)"), "f('it\\'s -- MAX', 7)\n");
}

TEST(ScriptTextTest, CommentsAndIndentationGo) {
  EXPECT_EQ(FilledIn("  -- UNKNOWN\n\n  a = 1 -- UNKNOWN\n"), "a = 1\n");
}

TEST(ScriptTextDeathTest, AWordThatNobodyKnowsEndsTheProgram) {
  EXPECT_DEATH(FilledIn("x = MAX_COUNTS"), "undefined constant MAX_COUNTS");
  EXPECT_EQ(FilledIn("KEYS[1] == ARGV[1]"), "KEYS[1] == ARGV[1]\n");
}

TEST(ScriptTextTest, ANamedFunctionIsCopiedWithoutItsModule) {
  const ModuleSources modules = {
      {"m", "\nlocal function f(a)\n  return a\nend\n\nlocal function g()\nend\n\nreturn {}"}};
  EXPECT_EQ(Link("local h = require('m').f", modules), "local function h(a)\n  return a\nend\n");
}

TEST(ScriptTextTest, OnlyReachableModulesAreLinkedAndOnlyInFrontOfTheirFirstUse) {
  const ModuleSources modules = {{"outer", "local inner = require('inner')\nreturn inner"},
                                 {"inner", "\nreturn 'from inner'"},
                                 {"unused", "\nreturn 'from unused'"}};
  const std::string text = Link("if fast then return 1 end\nreturn require('outer')", modules);
  EXPECT_EQ(text.find("if fast then"), 0U);
  EXPECT_NE(text.find("from inner"), std::string::npos);
  EXPECT_EQ(text.find("from unused"), std::string::npos);
}

TEST(ScriptTextDeathTest, AnUnknownModuleOrFunctionEndsTheProgram) {
  EXPECT_DEATH(Link("return require('m')", {}), "unknown module: m");
  EXPECT_DEATH(Link("local f = require('m').f", {{"m", "\nreturn {}"}}), "unknown function: f");
}

TEST(ScriptTextTest, EveryScriptIsAssembledForOldServersToo) {
  ScriptSet scripts(absl::Seconds(60));
  for (const int bits : {32, 64}) {
    ServerInfo server;
    server.major_version = bits == 64 ? 7 : 6;
    server.word_bits = bits;
    scripts.Build(server);
    for (const Script script : kAllScripts) EXPECT_FALSE(scripts.text(script).empty());
    EXPECT_FALSE(scripts.open_text().empty());
  }
}

}  // namespace
}  // namespace holdfast::redis
