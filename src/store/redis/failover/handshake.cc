// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/failover/handshake.h"

#include <algorithm>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "src/store/redis/net/unreachable.h"
#include "src/store/redis/protocol/request_words.h"
#include "src/store/redis/protocol/timing.h"

namespace holdfast::redis {
namespace {

constexpr absl::Duration kAlways = absl::Hours(24 * 365 * 100);

bool IsDenied(const redisReply* reply) {
  return IsError(reply) && absl::StartsWith(TextOf(reply), "NOPERM");
}

}  // namespace

Handshake::Handshake(Connection* connection, ScriptSet* scripts, ScriptSet::Scope scope,
                     LogFunction log)
    : connection_(*connection), scripts_(*scripts), scope_(scope), log_(std::move(log)) {}

void Handshake::Begin(const Done& done) {
  client_id_ = 0;
  is_new_ = true;
  begun_at_ = connection_.last_progress();
  own_address_.clear();
  refusal_.clear();
  connection_.Call({"CLIENT", "INFO"}, [this](const redisReply* reply) {
    if (HasValue("CLIENT INFO", reply)) own_address_ = ParseOwnAddress(TextOf(reply));
  });
  Identify([this, done] {
    SampleClock();
    connection_.Call({"CLIENT", "ID"}, [this, done](const redisReply* reply) {
      if (reply == nullptr) return;
      if (!HasValue("CLIENT ID", reply) && refusal_.empty()) {
        log_(LogLevel::kWarn, absl::StrCat("CLIENT ID: ", TextOf(reply)));
      }
      if (!refusal_.empty()) return connection_.Break(refusal_);
      if (reply->type == REDIS_REPLY_INTEGER) client_id_ = reply->integer;
      ClosePrevious();
      connection_.Call({"CLIENT", "SETNAME", "holdfast"}, [](const redisReply*) {});
      LoadScripts(done);
    });
  });
}

void Handshake::Repeat(const Done& done) {
  Identify([this, done] { Finish(done); });
}

bool Handshake::MarkInUse() {
  is_new_ = false;
  used_client_id_ = client_id_;
  used_since_ = begun_at_;
  return std::exchange(used_run_id_, server_.run_id) == server_.run_id;
}

// Only a new connection can have reached a restarted server. Without a run id, a daemon that
// reconnects cannot even tell a server from its replacement.
Handshake::Evidence Handshake::EvidenceOfLoss(std::optional<absl::Duration> away_for,
                                              bool replica_may_lag) const {
  if (!is_new_ || !server_.hides_an_id()) return {};
  absl::Duration same_for = server_.run_id.empty() ? absl::ZeroDuration() : kAlways;
  // Servers count whole seconds.
  if (server_.uptime.has_value()) same_for = *server_.uptime + absl::Seconds(1);
  if (server_.run_id.empty() && away_for.has_value()) same_for = std::min(same_for, *away_for);
  return {.same_for = absl::StrCat(absl::ToInt64Milliseconds(same_for)),
          .replicas = server_.repl_id.empty() ? absl::StrCat(server_.connected_replicas) : "",
          .may_lag = std::string(replica_may_lag && away_for.has_value() ? kYes : "")};
}

std::string Handshake::Addresses() const {
  const RedisUrl& dialed = connection_.server();
  return absl::StrCat(dialed.host, ":", dialed.port, " ", own_address_);
}

bool Handshake::HasValue(absl::string_view command, const redisReply* reply) {
  if (IsTransientError(reply)) refusal_ = WhyUnfit(command, TextOf(reply));
  return reply != nullptr && !IsError(reply);
}

void Handshake::Identify(const Done& then) {
  server_ = ServerInfo();
  fastest_sample_.reset();
  SampleClock();
  connection_.Call({"INFO", "server"}, [this](const redisReply* reply) {
    if (HasValue("INFO", reply)) ParseInfo(TextOf(reply), &server_);
  });
  connection_.Call({"INFO", "replication"}, [this, then](const redisReply* reply) {
    if (reply == nullptr) return;
    if (IsError(reply)) {
      refusal_ = WhyUnfit("INFO", TextOf(reply));
    } else {
      ParseInfo(TextOf(reply), &server_);
    }
    then();
  });
}

void Handshake::SampleClock() {
  if (used_since_ == BootTime()) return;  // there is no earlier server to compare with
  connection_.Call({"TIME"}, [this, sent = connection_.last_progress()](const redisReply* reply) {
    uint32_t seconds = 0;
    uint32_t micros = 0;
    if (reply == nullptr || reply->elements != 2 ||
        !absl::SimpleAtoi(TextOf(reply->element[0]), &seconds) ||
        !absl::SimpleAtoi(TextOf(reply->element[1]), &micros)) {
      return;
    }
    const BootTime received = connection_.last_progress();
    if (!fastest_sample_.has_value() ||
        received - sent < fastest_sample_->received - fastest_sample_->sent) {
      fastest_sample_ = {int64_t{seconds} * 1000 + micros / 1000, sent, received};
    }
  });
}

bool Handshake::ClockAgrees(int64_t expected_ms, BootTime now) const {
  if (!fastest_sample_.has_value()) return false;
  const auto& [server_ms, sent, received] = *fastest_sample_;
  const absl::Duration lead = absl::Milliseconds(server_ms - expected_ms);
  return lead + (now - sent) < kClockSkew && lead + (now - received) > -kClockSkew;
}

// Commands that the server has not read yet die with their connection. Client ids are unique only
// within one server process.
void Handshake::ClosePrevious() {
  if (used_client_id_ == 0 || used_run_id_ != server_.run_id) return;
  // Without a run id, only the uptime shows a restart. Servers count whole seconds.
  const absl::Duration uptime = server_.uptime.value_or(absl::InfiniteDuration());
  if (server_.run_id.empty() && uptime + absl::Seconds(1) < begun_at_ - used_since_) return;
  connection_.Call({"CLIENT", "KILL", "ID", absl::StrCat(used_client_id_)},
                   [this](const redisReply* reply) {
                     if (HasValue("CLIENT KILL", reply) || !IsDenied(reply)) return;
                     log_(LogLevel::kWarn, absl::StrCat("CLIENT KILL: ", TextOf(reply)));
                   });
}

void Handshake::LoadScripts(const Done& done) {
  scripts_.Build(server_, scope_);
  static_assert(kAllScripts.back() == Script::kRegistry, "the last one is in every scope");
  for (const Script script : kAllScripts) {
    if (scope_ == ScriptSet::Scope::kRegistry && script != Script::kRegistry) continue;
    const auto on_loaded = [this, script, done](const redisReply* reply) {
      if (reply == nullptr) return;
      if (!HasValue("SCRIPT LOAD", reply) && refusal_.empty()) {
        log_(LogLevel::kError, absl::StrCat("SCRIPT LOAD: ", TextOf(reply)));
      }
      if (IsDenied(reply)) refusal_ = WhyUnfit("SCRIPT LOAD", TextOf(reply));
      if (script == kAllScripts.back()) Finish(done);
    };
    connection_.Call({"SCRIPT", "LOAD", scripts_.text(script)}, on_loaded);
  }
}

void Handshake::Finish(const Done& done) {
  if (!refusal_.empty()) return connection_.Break(refusal_);
  if (server_.role == "slave") return connection_.Break(WhyNotPrimary());
  if (server_.role != kPrimaryRole) {
    return connection_.Break(
        absl::StrCat("the server does not report the primary role: ", server_.role));
  }
  done();
}

}  // namespace holdfast::redis
