// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/node/redis_store.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "src/base/durations.h"
#include "src/store/redis/net/unreachable.h"

namespace holdfast::redis {
namespace {

// Sentinels name the next primary before it is one, and holders' leases run meanwhile.
constexpr absl::Duration kPauseInFailover = absl::Milliseconds(300);

}  // namespace

RedisStore::RedisStore(const RedisStoreOptions& options, const RedisUrl& url, uv_loop_t* loop)
    : clock_(*options.clock),
      sentinels_(MakeSentinels(options, url, loop)),
      node_(options, PrimaryOptions(options, url), loop, this),
      recovery_({&node_.connection(), &node_.handshake(), &node_.layout(), &node_.scripts(),
                 &node_.server_clock(), &last_repeat_id_, &clock_, node_.log()},
                options.max_lease, options.no_grace, options.random(), loop, this),
      directory_(node_.layout(), [this] { return node_.up() ? &node_.connection() : nullptr; }) {}

std::unique_ptr<Sentinels> RedisStore::MakeSentinels(const RedisStoreOptions& options,
                                                     const RedisUrl& url, uv_loop_t* loop) {
  if (url.sentinels.empty()) return nullptr;
  const auto on_switch = [this](const RedisUrl& primary) {
    const std::string address = primary.Describe();
    node_.log()(LogLevel::kWarn,
                absl::StrCat("the sentinels have promoted another server: ", address));
    node_.connection().Break(absl::StrCat("the primary has changed: ", address));
  };
  return std::make_unique<Sentinels>(url, ConnectionOptions(options, url), loop, clock_, on_switch);
}

Connection::Options RedisStore::PrimaryOptions(const RedisStoreOptions& options,
                                               const RedisUrl& url) {
  Connection::Options out = ConnectionOptions(options, url);
  if (sentinels_ != nullptr) {
    out.find = [this](size_t /*turn*/, Connection::Found found) {
      sentinels_->Find(std::move(found));
    };
    out.max_pause = kPauseInFailover;
  }
  return out;
}

absl::Status RedisStore::Start(StoreListener* listener) {
  absl::Status status = sentinels_ == nullptr ? absl::OkStatus() : sentinels_->Start();
  return status.ok() ? node_.Start(listener) : status;
}

void RedisStore::Stop() {
  recovery_.SignOff();
  node_.connection().Flush();
  node_.Stop();
  if (sentinels_ != nullptr) sentinels_->Stop();
}

void RedisStore::Open(const std::function<void()>& done) {
  if (node_.handshake().server().in_cluster) return node_.connection().Break(WhyNotAlone());
  recovery_.Open({.token = node_.encoder().greatest_token(),
                  .epoch = sentinels_ != nullptr ? sentinels_->epoch() : std::nullopt,
                  .replica_may_lag = node_.responder().acknowledgements().replica_may_lag()},
                 done);
}

void RedisStore::OnOpened(const Opening::Outcome& opened, bool changed) {
  if (changed) {
    node_.log()(LogLevel::kInfo, absl::StrCat("incarnation ", opened.marker, ": ", opened.why,
                                              "; grace for ", DurationText(opened.grace)));
  }
  if (sentinels_ != nullptr) sentinels_->OnPrimaryUp();
  node_.SetUp();
  if (changed) node_.feed().Announce();
}

void RedisStore::OnDown(bool /*was_up*/) {
  if (sentinels_ != nullptr) sentinels_->OnPrimaryDown();
  recovery_.OnDisconnected();
}

void RedisStore::Encode(const Command& command, absl::string_view head, absl::string_view script,
                        RespWriter* out) {
  if (command.script != Script::kRegistry) {
    return node_.EncodeWith(recovery_.marker(), node_.layout(), command, head, script, out);
  }
  node_.responder().acknowledgements().NoteWrite();
  recovery_.EncodeEntry(head, script, out);
}

Pipeline::Verdict RedisStore::OnReply(std::unique_ptr<Command> command, const redisReply& reply) {
  if (command->script == Script::kRegistry && !IsError(&reply)) {
    return recovery_.OnEntryWritten(reply, command->sent);
  }
  return node_.Read(std::move(command), reply);
}

bool RedisStore::OnRepeated(uint64_t id, const Result& result) {
  recovery_.OnRepeated(id, result);
  return true;
}

void RedisStore::WriteEntry() {
  node_.batcher().Send(std::make_unique<Command>(Script::kRegistry));
  node_.WriteSoon();
}

void RedisStore::OnDataLost(const std::string& why) {
  ++losses_;
  node_.RefuseUnconfirmed("the server's data was lost");
  node_.feed().OnDataLost();
  node_.responder().Emit({StoreEvent::Kind::kForgot, {}, {}, why});
}

void RedisStore::OnGraceChanged(absl::Duration remaining, const std::string& why) {
  if (remaining <= absl::ZeroDuration()) node_.feed().OnGraceOver();
  node_.responder().Emit({StoreEvent::Kind::kGrace, {}, remaining, why});
}

}  // namespace holdfast::redis
