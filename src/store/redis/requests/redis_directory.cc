// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/requests/redis_directory.h"

#include <hiredis/hiredis.h>

#include <algorithm>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "src/store/redis/embedded_scripts.h"
#include "src/store/redis/scripting/script_text.h"

namespace holdfast::redis {
namespace {

const char* RequestWord(Directory::Change::Kind kind) {
  using Kind = Directory::Change::Kind;
  return kind == Kind::kPut ? "put" : kind == Kind::kAppend ? "append" : "remove";
}

// Nullopt if it has expired, or is not what the script writes.
std::optional<Directory::Entry> ParseEntry(const std::string& name, absl::string_view field,
                                           int64_t now) {
  const std::vector<absl::string_view> parts = absl::StrSplit(field, absl::MaxSplits(' ', 2));
  uint64_t written = 0;
  int64_t expires = 0;
  if (parts.size() < 3 || !absl::SimpleAtoi(parts[0], &written) ||
      !absl::SimpleAtoi(parts[1], &expires) || expires <= now) {
    return std::nullopt;
  }
  const absl::Duration age = absl::Milliseconds(now) - absl::Milliseconds(written);
  return Directory::Entry{name, std::string(parts[2]), std::max(age, absl::ZeroDuration())};
}

}  // namespace

RedisDirectory::RedisDirectory(KeyLayout layout, std::function<Connection*()> connection,
                               std::function<void()> on_error)
    : layout_(std::move(layout)),
      connection_(std::move(connection)),
      on_error_(std::move(on_error)) {
  const absl::string_view source(scripts::kDirectory.data(), scripts::kDirectory.size());
  AppendFilledIn(
      source,
      {{"MAX_ENTRIES", absl::StrCat(kMaxEntries)}, {"MAX_LOG_BYTES", absl::StrCat(kMaxLogBytes)}},
      &script_);
}

void RedisDirectory::Write(Change change, OnDone done) {
  Call(change.table,
       {RequestWord(change.kind), std::move(change.name), std::move(change.value),
        absl::StrCat(absl::ToInt64Milliseconds(change.keep)),
        change.table == Table::kServerLists ? "1" : "0"},
       [done = std::move(done)](const auto& reply) { done(reply.status()); });
}

void RedisDirectory::Get(Table table, std::vector<std::string> names, OnEntries done) {
  if (names.empty()) return done(std::vector<Entry>());
  names.insert(names.begin(), "get");
  Read(table, names, std::make_shared<Found>(), std::move(done));
}

void RedisDirectory::List(Table table, OnEntries done) {
  Read(table, {"scan", "0"}, std::make_shared<Found>(), std::move(done));
}

void RedisDirectory::Read(Table table, const std::vector<std::string>& arguments,
                          std::shared_ptr<Found> found, OnEntries done) {
  Call(table, arguments,
       [this, table, found = std::move(found), done = std::move(done)](const auto& reply) {
         if (!reply.ok()) return done(reply.status());
         if ((*reply)->elements != 3) return done(absl::InternalError("unexpected response"));
         const int64_t now = (*reply)->element[0]->integer;
         const std::string cursor(TextOf((*reply)->element[1]));
         const std::vector<std::string> texts = TextsOf(*(*reply)->element[2]);
         for (size_t i = 0; i + 1 < texts.size(); i += 2) {
           if (auto entry = ParseEntry(texts[i], texts[i + 1], now)) {
             (*found)[texts[i]] = *std::move(entry);
           }
         }
         if (cursor != "0" && found->size() < kMaxEntries) {
           return Read(table, {"scan", cursor}, found, done);
         }
         std::vector<Entry> entries;
         for (auto& [name, entry] : *found) entries.push_back(std::move(entry));
         done(std::move(entries));
       });
}

void RedisDirectory::Call(Table table, const std::vector<std::string>& arguments,
                          const OnReply& on_reply) {
  const absl::Status down = absl::UnavailableError("there is no connection to the store");
  const auto on_response = [this, on_reply, down](const redisReply* reply) {
    if (reply == nullptr) return on_reply(down);
    if (!IsError(reply)) return on_reply(reply);
    on_error_();
    on_reply(absl::FailedPreconditionError(TextOf(reply)));
  };
  const std::string key = layout_.DirectoryKey(TableName(table));
  std::vector<std::string> words = {"2", key, key + ":expiries"};
  words.insert(words.end(), arguments.begin(), arguments.end());
  Connection* const connection = connection_();
  if (connection == nullptr) return on_reply(down);
  connection->CallScript(script_, std::move(words), on_response);
}

}  // namespace holdfast::redis
