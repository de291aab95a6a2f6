// SPDX-License-Identifier: Apache-2.0
#include "tests/failover/scripts.h"

#include <openssl/sha.h>

#include <cstdlib>
#include <iostream>
#include <lua.hpp>
#include <memory>
#include <unordered_map>

#include "absl/strings/escaping.h"
#include "absl/strings/str_format.h"

namespace holdfast::failover {
namespace {

// Redis raises the errors of redis.call as tables, and its pcall returns their text.
constexpr char kPrelude[] = R"(
  redis = {pcall = run_command}
  function redis.call(...)
    local reply = run_command(...)
    if type(reply) == 'table' and reply.err then error(reply) end
    return reply
  end
  local plain_pcall = pcall
  local function with_text(ok, first, ...)
    if not ok and type(first) == 'table' and first.err then return ok, first.err end
    return ok, first, ...
  end
  function pcall(...) return with_text(plain_pcall(...)) end
  cmsgpack = {unpack_limit = unpack_limit}
  function cmsgpack.unpack(packed) return select(2, unpack_limit(packed, #packed, 0)) end
)";

thread_local const std::function<Value(const Args&)>* current_run = nullptr;

void Push(lua_State* lua, const Value& value) {
  switch (value.kind) {
    case Value::Kind::kNil:
      return lua_pushboolean(lua, 0);
    case Value::Kind::kInteger:
      return lua_pushnumber(lua, static_cast<double>(value.integer));
    case Value::Kind::kText:
      return lua_pushlstring(lua, value.text.data(), value.text.size());
    case Value::Kind::kStatus:
    case Value::Kind::kError:
      lua_newtable(lua);
      lua_pushlstring(lua, value.text.data(), value.text.size());
      return lua_setfield(lua, -2, value.kind == Value::Kind::kError ? "err" : "ok");
    case Value::Kind::kArray:
      lua_createtable(lua, static_cast<int>(value.items.size()), 0);
      for (int i = 0; const Value& item : value.items) {
        Push(lua, item);
        lua_rawseti(lua, -2, ++i);
      }
  }
}

std::string TextAt(lua_State* lua, int index) {
  if (lua_type(lua, index) == LUA_TNUMBER)
    return absl::StrFormat("%.17g", lua_tonumber(lua, index));
  size_t size = 0;
  const char* const text = lua_tolstring(lua, index, &size);
  return text != nullptr ? std::string(text, size) : "";
}

Value Pop(lua_State* lua) {
  Value value;
  if (lua_type(lua, -1) == LUA_TNUMBER) {
    value = Integer(static_cast<int64_t>(lua_tonumber(lua, -1)));
  } else if (lua_type(lua, -1) == LUA_TSTRING) {
    value = Text(TextAt(lua, -1));
  } else if (lua_istable(lua, -1)) {
    lua_getfield(lua, -1, "err");
    value = lua_isnil(lua, -1) ? Array({}) : Error(TextAt(lua, -1));
    lua_pop(lua, 1);
    for (int i = 1; lua_rawgeti(lua, -1, i), !lua_isnil(lua, -1); ++i) {
      value.items.push_back(Pop(lua));
    }
    lua_pop(lua, 1);
  } else if (lua_toboolean(lua, -1) != 0) {
    value = Integer(1);
  }
  lua_pop(lua, 1);
  return value;
}

int RunCommand(lua_State* lua) {
  Args args;
  for (int i = 1; i <= lua_gettop(lua); ++i) args.push_back(TextAt(lua, i));
  Push(lua, (*current_run)(args));
  return 1;
}

// Pushes one MessagePack value of the kinds that StringPacker writes.
void Unpack(lua_State* lua, absl::string_view* packed) {
  const auto number = [packed](size_t bytes) {
    uint64_t n = 0;
    for (const char byte : packed->substr(0, bytes)) n = n << 8 | static_cast<uint8_t>(byte);
    packed->remove_prefix(bytes);
    return n;
  };
  lua_checkstack(lua, 3);
  const uint64_t kind = number(1);
  if (kind < 0x80 || kind == 0xcf) {
    lua_pushnumber(lua, static_cast<double>(kind == 0xcf ? number(8) : kind));
  } else if (kind < 0x90) {
    lua_newtable(lua);
    for (uint64_t i = 0x80; i < kind; ++i) {
      Unpack(lua, packed);
      Unpack(lua, packed);
      lua_settable(lua, -3);
    }
  } else if (kind == 0xc0) {
    lua_pushnil(lua);
  } else if (kind == 0xc3) {
    lua_pushboolean(lua, 1);
  } else if (kind == 0xd9 || kind == 0xdb) {
    const size_t size = number(kind == 0xd9 ? 1 : 4);
    lua_pushlstring(lua, packed->data(), size);
    packed->remove_prefix(size);
  } else {
    luaL_error(lua, "unknown MessagePack type");
  }
}

// cmsgpack.unpack_limit(packed, limit, offset) returns the next offset, or -1, and the values.
int UnpackLimit(lua_State* lua) {
  size_t size = 0;
  const char* const bytes = luaL_checklstring(lua, 1, &size);
  absl::string_view rest(bytes, size);
  rest.remove_prefix(static_cast<size_t>(luaL_checkinteger(lua, 3)));
  const lua_Integer limit = luaL_checkinteger(lua, 2);
  int values = 0;
  for (; values < limit && !rest.empty(); ++values) Unpack(lua, &rest);
  lua_pushnumber(lua, rest.empty() ? -1 : static_cast<double>(size - rest.size()));
  lua_insert(lua, -values - 1);
  return values + 1;
}

void CheckCompiled(lua_State* lua, int error) {
  if (error == 0) return;
  std::cerr << TextAt(lua, -1) << "\n";
  std::abort();
}

lua_State* Interpreter() {
  thread_local const auto kLua = [] {
    lua_State* const lua = luaL_newstate();
    luaL_openlibs(lua);
    lua_register(lua, "run_command", RunCommand);
    lua_register(lua, "unpack_limit", UnpackLimit);
    CheckCompiled(lua, luaL_dostring(lua, kPrelude));
    return std::shared_ptr<lua_State>(lua, lua_close);
  }();
  return kLua.get();
}

void SetList(lua_State* lua, const char* name, const Args& call, size_t first, size_t end) {
  lua_createtable(lua, static_cast<int>(end - first), 0);
  for (size_t i = first; i < end; ++i) {
    lua_pushlstring(lua, call[i].data(), call[i].size());
    lua_rawseti(lua, -2, static_cast<int>(i - first + 1));
  }
  lua_setglobal(lua, name);
}

}  // namespace

std::string LoadScript(const std::string& text) {
  thread_local std::unordered_map<std::string, std::string> loaded;
  std::string& sha = loaded[text];
  if (!sha.empty()) return sha;
  std::string digest(SHA_DIGEST_LENGTH, '\0');
  SHA1(reinterpret_cast<const unsigned char*>(text.data()), text.size(),
       reinterpret_cast<unsigned char*>(digest.data()));
  sha = absl::BytesToHexString(digest);
  lua_State* const lua = Interpreter();
  const size_t start = text.starts_with("#!") ? text.find('\n') : 0;
  CheckCompiled(lua, luaL_loadbuffer(lua, text.data() + start, text.size() - start, "=script"));
  lua_setfield(lua, LUA_REGISTRYINDEX, sha.c_str());
  return sha;
}

Value RunScript(const std::string& sha, const Args& call,
                const std::function<Value(const Args&)>& run) {
  lua_State* const lua = Interpreter();
  const size_t keys_end = 3 + std::stoul(call[2]);
  SetList(lua, "KEYS", call, 3, keys_end);
  SetList(lua, "ARGV", call, keys_end, call.size());
  current_run = &run;
  lua_getfield(lua, LUA_REGISTRYINDEX, sha.c_str());
  const bool failed = lua_pcall(lua, 0, 1, 0) != 0;
  current_run = nullptr;
  Value result = Pop(lua);
  return failed && result.kind != Value::Kind::kError ? Error("ERR " + result.text) : result;
}

}  // namespace holdfast::failover
