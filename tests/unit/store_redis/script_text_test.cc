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

// As a server gets it.
std::string Linked(absl::string_view script, const ModuleSources& modules) {
  return FilledIn(Link(script, modules));
}

TEST(ScriptTextTest, ANamedFunctionIsCopiedWithoutItsModule) {
  const ModuleSources modules = {
      {"m", "local function f(a)\n  return a\nend\n\nlocal function g()\nend\n\nreturn {f = f}"}};
  EXPECT_EQ(Linked("local h = require('m').f", modules), "local function h(a)\nreturn a\nend\n");
}

TEST(ScriptTextTest, ReachableFunctionsBecomeBranchesInFrontOfTheirFirstUse) {
  const ModuleSources modules = {
      {"outer",
       "local inner = require('inner')\nreturn function(a, b)\n  return inner.f() + b\nend"},
      {"inner",
       "local function f() return 1 end -- one\nlocal function unused() return 2 end\n"
       "return {f = f, unused = unused}"}};
  EXPECT_EQ(Linked("local outer = require('outer')\nif fast then return 0 end\n"
                   "return pcall(outer, 3, outer(4, 5))",
                   modules),
            "if fast then return 0 end\n"
            "local function linked_(number_, a0_, a1_)\n"
            "if number_ < 1 then\nlocal a, b = a0_, a1_;\nreturn linked_(1) + b\n"
            "else\nreturn 1\nend\n"
            "end\n"
            "return pcall(linked_, 0, 3, linked_(0, 4, 5))\n");
}

TEST(ScriptTextTest, OnlyTheNamesOfVisibleFunctionsAreLinked) {
  const ModuleSources modules = {{"m",
                                  "local function f(g) return {f = g(), x.f(), x:f(), 'f()'} end\n"
                                  "local function g() return 'a'..f() end\nreturn {g = g}"}};
  const std::string text = Linked("local m = require('m')\nreturn m.g()", modules);
  EXPECT_NE(text.find("return {f = g(), x.f(), x:f(), 'f()'}"), std::string::npos) << text;
  EXPECT_NE(text.find("return 'a'..linked_(1)"), std::string::npos) << text;
}

TEST(ScriptTextDeathTest, WhatCannotBeLinkedEndsTheProgram) {
  constexpr absl::string_view kScript = "local m = require('m')\nreturn m.f()";
  EXPECT_DEATH(Link(kScript, {}), "unknown module: m");
  EXPECT_DEATH(Link(kScript, {{"m", "return {}"}}), "unknown function: m.f");
  EXPECT_DEATH(Link(kScript, {{"m", "local shared = 1"}}), "more than functions: local shared");
  EXPECT_DEATH(Link(kScript, {{"m", "local function f(...) end"}}), "parameters");
  EXPECT_DEATH(Link(kScript, {{"m", "local function f() return f end"}}), "as a value: f");
  EXPECT_DEATH(Link("return require('m').f()", {}), "misplaced require");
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
