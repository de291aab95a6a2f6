// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/failover/acknowledgements.h"

#include <string>

#include "absl/strings/str_cat.h"
#include "src/store/redis/net/server_info.h"
#include "src/store/redis/protocol/codec.h"

namespace holdfast::redis {
namespace {

// Ms. The server does nothing else for this connection meanwhile.
constexpr absl::string_view kPatience = "500";

bool Wins(const decltype(StoreReply::result)& result) {
  return std::holds_alternative<Granted>(result) || std::holds_alternative<Renewed>(result);
}

}  // namespace

void Acknowledgements::Ask() {
  if (!std::exchange(owed_, false)) return;
  if (replicas_ > 0) {
    connection_.Call({"WAIT", std::to_string(replicas_), kPatience},
                     [this](const redisReply* reply) {
                       if (reply != nullptr) OnWaited(*reply);
                     });
  }
  if (repl_id_.empty()) return;
  connection_.Call({"INFO", "replication"}, [this](const redisReply* reply) {
    if (reply != nullptr) OnSaidWho(*reply);
  });
}

bool Acknowledgements::Hold(uint64_t id, const decltype(StoreReply::result)& result) {
  if (!waits() || !Wins(result)) return false;
  held_.emplace_back(id, result);
  if (owed_) {  // it was not sent by a turn of the loop
    Ask();
    connection_.Flush();
  }
  return true;
}

void Acknowledgements::OnWaited(const redisReply& reply) {
  if (reply.type != REDIS_REPLY_INTEGER) {
    return Fail(Refusal(absl::StrCat("WAIT: ", TextOf(&reply)), /*maybe_applied=*/true));
  }
  if (reply.integer < static_cast<int64_t>(replicas_)) {
    return Fail({StoreFailureKind::kRefused, true,
                 absl::StrCat("only ", reply.integer, " of ", replicas_,
                              " replicas have it (--replication)")});
  }
  if (repl_id_.empty()) TellAll();
}

void Acknowledgements::OnSaidWho(const redisReply& reply) {
  if (repl_id_.empty()) return TellAll();  // its last replica has left since
  ServerInfo server;
  ParseInfo(TextOf(&reply), &server);
  if (server.repl_id == repl_id_ && server.role == kPrimaryRole) return TellAll();
  connection_.Break("the server was not the primary all the time");
}

void Acknowledgements::TellAll() {
  for (auto& [id, result] : std::exchange(held_, {})) tell_(id, std::move(result));
}

void Acknowledgements::Fail(const StoreFailure& why) {
  for (const auto& [id, result] : std::exchange(held_, {})) tell_(id, why);
}

}  // namespace holdfast::redis
