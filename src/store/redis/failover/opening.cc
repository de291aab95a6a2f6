// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/failover/opening.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "src/base/status.h"
#include "src/store/redis/net/unreachable.h"
#include "src/store/redis/protocol/answer_shape.h"
#include "src/store/redis/protocol/answer_words.h"
#include "src/store/redis/protocol/request_words.h"

namespace holdfast::redis {
namespace {

absl::Status Unfit(absl::string_view why) { return Fail(Reason::kStoreUnreachable, "", why); }

}  // namespace

Opening::Opening(Connection* connection, const KeyLayout& layout, ScriptSet* scripts, bool no_grace,
                 std::function<uint64_t()> random, const Clock& clock, const std::string& life,
                 const ClockWatch& server_clock, LogFunction log)
    : connection_(connection),
      layout_(layout),
      scripts_(scripts),
      random_(std::move(random)),
      clock_(clock),
      life_(life),
      server_clock_(server_clock),
      log_(std::move(log)),
      no_grace_(no_grace) {}

void Opening::Begin(const Done& done) {
  client_id_ = 0;
  incarnation_.clear();
  own_address_.clear();
  connection_->Call({"CLIENT", "INFO"}, [this](const redisReply* reply) {
    own_address_ = ParseOwnAddress(TextOf(reply));
  });
  AskWho([this, done] {
    connection_->Call({"CLIENT", "ID"}, [this, done](const redisReply* reply) {
      if (reply == nullptr) return;
      if (reply->type == REDIS_REPLY_INTEGER) client_id_ = reply->integer;
      if (IsError(reply)) {
        log_(LogLevel::kWarn, absl::StrCat("redis: CLIENT ID: ", TextOf(reply)));
      }
      Prepare(done);
    });
  });
}

void Opening::Again(const Done& done) {
  NoteLeft();
  AskWho([this, done] { Open(done); });
}

void Opening::AskWho(const std::function<void()>& then) {
  server_ = ServerInfo();
  refused_.clear();
  connection_->Call({"INFO", "server"}, [this](const redisReply* reply) {
    if (reply != nullptr && !IsError(reply)) ParseInfo(TextOf(reply), &server_);
  });
  connection_->Call({"INFO", "replication"}, [this, then](const redisReply* reply) {
    if (reply == nullptr) return;
    if (IsError(reply)) {
      refused_ = WhyUnfit("INFO", TextOf(reply));
    } else {
      ParseInfo(TextOf(reply), &server_);
    }
    then();
  });
}

void Opening::Prepare(const Done& done) {
  // What lies unread in the last connection's socket dies with it. Client ids are only unique
  // within one run of the server; another run has nothing of that connection.
  if (old_client_id_ != 0 && old_run_id_ == server_.run_id) {
    connection_->Call(
        {"CLIENT", "KILL", "ID", absl::StrCat(old_client_id_)}, [this](const redisReply* reply) {
          if (IsError(reply) && TextOf(reply).substr(0, 6) == "NOPERM") {
            log_(LogLevel::kWarn, absl::StrCat("redis: CLIENT KILL: ", TextOf(reply)));
          }
        });
  }
  connection_->Call({"CLIENT", "SETNAME", "holdfast"}, [](const redisReply*) {});
  scripts_->Build(server_);
  for (Script script : kAllScripts) {
    connection_->Call(
        {"SCRIPT", "LOAD", scripts_->text(script)}, [this, script](const redisReply* reply) {
          if (reply == nullptr) return;
          if (IsError(reply)) {
            log_(LogLevel::kError, absl::StrCat("redis: SCRIPT LOAD: ", TextOf(reply)));
            if (TextOf(reply).substr(0, 6) == "NOPERM") {
              refused_ = WhyUnfit("SCRIPT LOAD", TextOf(reply));
            }
          }
          scripts_->set_sha(script, TextOf(reply));
        });
  }
  Open(done);
}

void Opening::Open(const Done& done) {
  if (!refused_.empty()) return done(Unfit(refused_));
  if (server_.role != kPrimaryRole) {
    return done(Unfit(server_.role == "slave" ? WhyNotPrimary()
                                              : absl::StrCat("the server does not say that it is a "
                                                             "primary: ",
                                                             server_.role)));
  }
  if (server_.in_cluster && !meet_) return done(Unfit(WhyNotAlone()));
  if (meet_) {
    return meet_(server_, [this, done](absl::StatusOr<Outcome> met) {
      if (!refused_.empty()) return done(Unfit(refused_));
      if (met.ok()) met->same_server = NoteUsed();
      done(std::move(met));
    });
  }
  if (!server_.run_id.empty()) {
    incarnation_ = server_.Incarnation();
  } else if (incarnation_.empty()) {
    incarnation_ = absl::StrFormat("hidden:%016x%016x", random_(), random_());
  }
  // In this order they follow the key below.
  static_assert(registry_key::kDaemons == 2 && registry_key::kReplicas == 3 &&
                call_arg::kMarker == 1 && open_arg::kNoGrace == 2 && open_arg::kBefore == 3 &&
                open_arg::kLeft == 4 && open_arg::kToken == 5 && open_arg::kLife == 6 &&
                open_arg::kAddress == 7 && open_arg::kClock == 8 && open_arg::kLastMarker == 9 &&
                open_arg::kMaxLease == 10 && open_arg::kEnd == 11);
  const BootTime now = clock_.Now();
  const std::string left = absl::StrCat(absl::ToInt64Milliseconds(now - left_at_));
  const std::optional<int64_t> clock_ms = server_clock_.Expect(now);
  const RedisUrl& at = connection_->server();
  connection_->Call(
      {"EVAL", scripts_->open_text(), "3", layout_.state_key(), layout_.DaemonsKey(),
       layout_.ReplicasKey(), incarnation_, no_grace_ ? kYes : "", before_, left,
       absl::StrCat(token_), life_, absl::StrCat(at.host, ":", at.port, " ", own_address_),
       clock_ms.has_value() ? absl::StrCat(*clock_ms) : "", marker_,
       absl::StrCat(absl::ToInt64Milliseconds(max_lease_))},
      [this, now, done](const redisReply* reply) {
        if (reply != nullptr) Judge(*reply, now, done);
      });
}

void Opening::Judge(const redisReply& reply, BootTime sent, const Done& done) {
  if (!refused_.empty()) return done(Unfit(refused_));  // it has no scripts of ours
  if (!HasCells(reply, opened_row::kShape)) {
    return done(Unfit(WhyUnfit("EVAL", TextOf(&reply))));
  }
  const int64_t code = reply.element[kCodeCell]->integer;
  if (code == answer::kNewerFormat) {
    return done(Unfit(absl::StrCat("the data under ", layout_.state_key(), " has format ",
                                   TextOf(reply.element[opened_row::kWhy]),
                                   ", which is newer than this daemon knows; upgrade it")));
  }
  if (code != answer::kDone) return done(Unfit(absl::StrCat("open.lua answered ", code)));
  no_grace_ = false;
  const bool same_server = NoteUsed();
  before_ = incarnation_;
  const std::string last =
      std::exchange(marker_, std::string(TextOf(reply.element[opened_row::kMarker])));
  const bool another = last != marker_;
  done(Outcome{
      .marker = marker_,
      .forgot = !last.empty() && another,
      .grace = absl::Milliseconds(reply.element[opened_row::kGrace]->integer),
      .why = std::string(TextOf(reply.element[opened_row::kWhy])),
      .same_server = same_server,
      .repl_id = server_.repl_id,
      .early = reply.element[opened_row::kEarly]->integer != 0,
      .dated = sent - absl::Milliseconds(reply.element[opened_row::kAge]->integer) - kClockSkew,
      .entry = {.new_opening = another,
                .up_to_date = reply.element[opened_row::kUpToDate]->integer != 0,
                .blind = absl::Milliseconds(reply.element[opened_row::kBlind]->integer),
                .replicas = TextsOf(*reply.element[opened_row::kReplicas]),
                .max_lease = absl::Milliseconds(reply.element[opened_row::kMaxLease]->integer),
                .announcing = absl::Milliseconds(reply.element[opened_row::kAnnouncing]->integer)},
      .sent = sent});
}

bool Opening::NoteUsed() {
  old_client_id_ = client_id_;
  return std::exchange(old_run_id_, server_.run_id) == server_.run_id;
}

}  // namespace holdfast::redis
