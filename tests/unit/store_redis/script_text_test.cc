// SPDX-License-Identifier: Apache-2.0
//
// What a server loads: the scripts' words are replaced whole, and none is left over.
#include "src/store/redis/scripting/script_text.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "absl/strings/str_cat.h"
#include "src/store/redis/linker/linker.h"
#include "src/store/redis/scripting/script_set.h"
#include "src/store/redis/scripting/words.h"

namespace holdfast::redis {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;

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
  EXPECT_EQ(FilledIn("  -- UNKNOWN\n\n  a = 1\n"), "a = 1\n");
}

// As a server gets it.
std::string Linked(absl::string_view script, ModuleSources modules) {
  modules["s"] = script;
  return FilledIn(Link("s", modules, {"MAX"}));
}

// Links a script that has the module `m` from its first line.
std::string WithModule(absl::string_view module, absl::string_view script = "return m.f()") {
  return Linked(absl::StrCat("local m = require('m')\n", script), {{"m", module}});
}

// The same for a module that exports `f`, which has this body from line 3 on and can see `g`.
std::string WithBody(absl::string_view body, absl::string_view script = "return m.f()") {
  return WithModule(absl::StrCat("local function g() return 'g' end\nlocal function f(a)\n", body,
                                 "\nend\nreturn {f = f}"),
                    script);
}

TEST(ScriptTextDeathTest, AnUndefinedConstantFailsTheBuild) {
  EXPECT_EXIT(WithBody("  return MAX_COUNTS"), ::testing::ExitedWithCode(1),
              "m.lua:3: undefined constant: MAX_COUNTS");
  EXPECT_EQ(Linked("return KEYS[MAX] == ARGV[1]", {}), "return KEYS[7] == ARGV[1]\n");
}

TEST(ScriptTextTest, TheLinkedTextKeepsIndentationAndNamesItsSources) {
  const ModuleSources sources = {
      {"s", "local m = require('m')\nreturn m.f()"},
      {"m", "\nlocal function f()\n  do -- why\n    g()\n  end\nend\nreturn {f = f}"}};
  EXPECT_THAT(Link("s", sources, {}),
              HasSubstr("-- linked_(0) is f() of m.lua:2\n  do\n    g()\n  end\n"));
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

TEST(ScriptTextTest, ParametersMayHaveAnyLayout) {
  for (const char* parameters : {"(a,b)", " ( a , b )", "(a, -- first\n  b)"}) {
    EXPECT_THAT(WithModule(absl::StrCat("local function f", parameters, "\nend\nreturn {f = f}")),
                HasSubstr("local a, b = a0_, a1_;"));
  }
}

TEST(ScriptTextTest, ABodyMayHaveAnyLayout) {
  EXPECT_THAT(WithModule("local function f(a) a = a + 1\n  return a\nend\nreturn {f = f}"),
              HasSubstr("a = a + 1\nreturn a\n"));
  EXPECT_THAT(WithModule("local function f(a) if a then a() end\nend\nreturn {f = f}"),
              HasSubstr("if a then a() end\nend\n"));
  EXPECT_THAT(WithBody("if a then\na()\nend\nreturn 1"), HasSubstr("a()\nend\nreturn 1\n"));
  EXPECT_THAT(WithBody("  -- comment\r  a()"), HasSubstr("\na()\n"));
}

TEST(ScriptTextTest, TheExportTableDecidesWhichFunctionIsCalled) {
  const std::string text = WithModule(
      "local function f() return 1 end\nlocal function g() return 2 end\nreturn {f = g}");
  EXPECT_THAT(text, HasSubstr("return 2"));
  EXPECT_THAT(text, Not(HasSubstr("return 1")));
}

TEST(ScriptTextTest, ASecondDefinitionHidesTheFirst) {
  const std::string text = WithModule(
      "local function f()\n  first()\nend\nlocal function f()\n  second()\nend\nreturn {f = f}");
  EXPECT_THAT(text, HasSubstr("second()"));
  EXPECT_THAT(text, Not(HasSubstr("first()")));
}

TEST(ScriptTextTest, ALocalHidesAFunctionInItsScope) {
  for (const char* body :
       {"local g = a return g()", "local function g() end return g()",
        "return function(g) return g() end", "for _, g in a do g() end",
        "repeat local g = a until g()", "return {function() local g = a return g() end}"}) {
    EXPECT_THAT(WithBody(absl::StrCat("  ", body)), HasSubstr(body));
  }
  EXPECT_THAT(WithModule("local function g() end\nlocal function f(g) return g() end\n"
                         "return {f = f}"),
              HasSubstr("return g()"));
  EXPECT_EQ(WithBody("", "local m = other\nreturn m.f()"), "local m = other\nreturn m.f()\n");
}

TEST(ScriptTextTest, ALocalHidesNothingOutsideItsScope) {
  for (const char* body : {"local g = g()", "do local g = a end g()", "for g in g() do end",
                           "if a then local g = a else g() end", "a(function(g) end, g())",
                           "while a do local g = a break end g()", "return {g = 1, [g()] = 2}"}) {
    EXPECT_THAT(WithBody(absl::StrCat("  ", body)), HasSubstr("linked_(1)")) << body;
  }
}

TEST(ScriptTextTest, TheBranchesAreDefinedAtTheTopLevel) {
  for (const char* script : {"do\nlocal y = m.f()\nend\n", "x = function()\nreturn m.f()\nend\n"}) {
    EXPECT_TRUE(WithBody("", script).starts_with("local function linked_(")) << script;
  }
}

TEST(ScriptTextDeathTest, AScriptCannotHideAGlobalFromAModule) {
  constexpr char kCause[] = "s.lua:2: the local type hides a global that m.lua uses";
  EXPECT_DEATH(WithBody("  return type(a)", "local type = tostring\nreturn m.f()"), kCause);
  EXPECT_DEATH(WithBody("  return type(a)", "local type = require('m').f"), kCause);
  EXPECT_DEATH(WithBody("  local type = type(a)", "local x, type\nreturn m.f()"), kCause);
  EXPECT_THAT(WithBody("  return a", "local a = 1\nreturn m.f(a)"), HasSubstr("linked_(0, a)"));
}

TEST(ScriptTextDeathTest, OnlyExportedFunctionsCanBeCalled) {
  EXPECT_DEATH(WithBody("", "return m.g()"), "s.lua:2: not a function that can be linked: m.g");
  EXPECT_DEATH(WithBody("", "local g = require('m').g"), "s.lua:2: m does not export g");
  EXPECT_DEATH(WithBody("  return g.f()"), "m.lua:3: not a function that can be linked: g.f");
  EXPECT_DEATH(WithModule("return {f = print}"), "m.lua:1: not a function .*: print");
  EXPECT_DEATH(WithModule("local function f() end\nreturn {f = f or 1}"), "m.lua:2: an export");
  EXPECT_DEATH(WithModule("local function f() end\nreturn {f = f} and {}"), "m.lua:2: an export");
}

TEST(ScriptTextDeathTest, TokensOfSeveralLinesAreRefused) {
  for (const char* body : {"  --[[\n  a()\n  --]]", "  --[=[ x ]=] a()", "  return [[a\n  b]]"}) {
    EXPECT_DEATH(WithBody(body), "m.lua:3: long strings and block comments are not supported");
  }
  EXPECT_DEATH(WithBody("  return 'a\\\n  b'"), "m.lua:3: a string must end on its first line");
  EXPECT_THAT(WithBody("  return '[[' -- [[x]]"), HasSubstr("return '[['\n"));
}

TEST(ScriptTextDeathTest, ALinkedFunctionCanOnlyBeCalled) {
  for (const char* body : {"  g = a", "  a, g = 1, 2", "  return g", "  g 'x'", "  xpcall(g, a)",
                           "  redis.pcall(g)", "  pcall(g and a)", "  local pcall = a pcall(g)"}) {
    EXPECT_DEATH(WithBody(body), "m.lua:3: a linked function can only be called.*: g") << body;
  }
  EXPECT_DEATH(WithBody("  function g() end"), "m.lua:3: a named function must be local");
  EXPECT_DEATH(WithBody("", "m.f = print"), "s.lua:2: a linked function can only be called");
}

TEST(ScriptTextDeathTest, ReservedNamesAreRefused) {
  for (const char* body : {"  local linked_", "  return number_", "  return a0_"}) {
    EXPECT_DEATH(WithBody(body), "m.lua:3: names that end in _ are reserved");
  }
  EXPECT_DEATH(WithBody("  return a.MAX"), "m.lua:3: names in capitals are reserved");
  EXPECT_DEATH(WithBody("  setfenv(1, a)"), "m.lua:3: linked functions share one environment");
}

TEST(ScriptTextDeathTest, AModuleHasOnlyFunctions) {
  EXPECT_DEATH(WithModule("\nlocal shared = 1", "return 1"), "m.lua:2: a module may only");
  EXPECT_DEATH(WithModule("return function() end and function() end", "return m()"),
               "m.lua:1: a module may only");
  EXPECT_DEATH(WithModule("local function f(...) end"), "m.lua:1: a module's function cannot take");
}

TEST(ScriptTextDeathTest, ARequireNamesAModuleAtTheTopLevel) {
  EXPECT_DEATH(Linked("local m = require('m')", {}), "s.lua:1: unknown module: m");
  EXPECT_DEATH(WithModule("local m = require('m')"), "m.lua:1: circular require: m");
  EXPECT_DEATH(WithBody("", "return require('m').f()"), "s.lua:2: require must be a top-level");
  EXPECT_DEATH(WithBody("", "do\nlocal n = require('m')\nend"), "s.lua:3: require must be");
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
