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
      recovery_({options.max_lease, options.no_grace, options.uses_roster, options.daemon_id,
                 options.random()},
                &last_repeat_id_),
      driver_({recovery_, node_.connection(), node_.handshake(), node_.layout(), node_.scripts(),
               node_.server_clock(), clock_, node_.log(),
               [this](int64_t token) {
                 node_.encoder().NoteToken(token);
                 return node_.encoder().greatest_token();
               }},
              loop, [this](Recovery::Effect& effect) { Apply(effect); }),
      directory_(node_.layout(), [this] { return node_.up() ? &node_.connection() : nullptr; }) {}

std::unique_ptr<Sentinels> RedisStore::MakeSentinels(const RedisStoreOptions& options,
                                                     const RedisUrl& url, uv_loop_t* loop) {
  if (url.sentinels.empty()) return nullptr;
  return std::make_unique<Sentinels>(ConnectionOptions(options, url), options.max_lease, loop,
                                     clock_, [this](BootTime confirmed) {
                                       node_.server_clock().set_confirmed(confirmed);
                                       recovery_.set_confirmed(confirmed);
                                     });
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
  absl::Status status =
      sentinels_ == nullptr ? absl::OkStatus() : sentinels_->Start(&node_.connection());
  return status.ok() ? node_.Start(listener) : status;
}

void RedisStore::Stop() {
  driver_.Stop();
  node_.connection().Flush();
  node_.Stop();
  if (sentinels_ != nullptr) sentinels_->Stop();
}

void RedisStore::Open(const std::function<void()>& done) {
  if (node_.handshake().server().in_cluster) return node_.connection().Break(WhyInCluster());
  const auto open = [this, done] {
    driver_.Open({.token = node_.encoder().greatest_token(),
                  .epoch = sentinels_ != nullptr ? sentinels_->epoch() : std::nullopt,
                  .replica_may_lag = node_.responder().acknowledgements().replica_may_lag()},
                 [done](const redisReply&) { done(); });
  };
  sentinels_ != nullptr ? sentinels_->AwaitConfirmation(open) : open();
}

void RedisStore::OnDown() {
  if (sentinels_ != nullptr) sentinels_->OnPrimaryDown();
  driver_.Apply(recovery_.OnDisconnected());
}

void RedisStore::Encode(const Command& command, absl::string_view head, absl::string_view script,
                        RespWriter* out) {
  if (command.script != Script::kRegistry) {
    return node_.EncodeWith(recovery_.marker(), node_.layout(), command, head, script, out);
  }
  node_.responder().acknowledgements().NoteWrite();
  driver_.EncodeEntry(head, script, out);
}

Pipeline::Verdict RedisStore::OnReply(std::unique_ptr<Command> command, const redisReply& reply) {
  if (command->script == Script::kRegistry) {
    if (!IsError(&reply)) return driver_.OnEntryWritten(reply, command->sent);
    recovery_.OnEntryRefused(TextOf(&reply));
  }
  return node_.Read(std::move(command), reply);
}

bool RedisStore::OnRepeated(uint64_t id, const Result& result) {
  driver_.Apply(recovery_.OnRepeated(id, result, clock_.Now()));
  return true;
}

void RedisStore::Apply(Recovery::Effect& effect) {
  if (std::holds_alternative<Recovery::WriteEntry>(effect)) {
    node_.batcher().Send(std::make_unique<Command>(Script::kRegistry));
    node_.WriteSoon();
  } else if (std::holds_alternative<Recovery::ListenAsKeeper>(effect)) {
    const bool hears =
        node_.subscriber().Listen(node_.layout().state_key(), [this](absl::string_view keeper) {
          driver_.Apply(recovery_.OnCalled(keeper, clock_.Now()));
        });
    if (!hears) recovery_.duty().OnDeaf();
  } else if (auto* expect = std::get_if<Recovery::ExpectReplicationId>(&effect)) {
    node_.responder().acknowledgements().ExpectSame(std::move(expect->id));
  } else if (const auto* ready = std::get_if<Recovery::Ready>(&effect)) {
    OnReady(*ready);
  } else if (const auto* lost = std::get_if<Recovery::DataLost>(&effect)) {
    ++losses_;
    node_.RefuseUnconfirmed("the server's data was lost");
    node_.feed().OnDataLost();
    node_.responder().Emit({StoreEvent::Kind::kForgot, {}, {}, lost->why});
  } else if (auto* repeat = std::get_if<Recovery::Repeat>(&effect)) {
    node_.SendNow(std::move(repeat->requests));
  } else if (const auto* grace = std::get_if<Recovery::GraceChanged>(&effect)) {
    if (grace->remaining <= absl::ZeroDuration()) node_.feed().OnGraceOver();
    if (sentinels_ != nullptr && grace->remaining > absl::ZeroDuration()) {
      sentinels_->ConfirmAfter(grace->remaining - kConfirmationTime);
    }
    node_.responder().Emit({StoreEvent::Kind::kGrace, {}, grace->remaining, grace->why});
  }
}

void RedisStore::OnReady(const Recovery::Ready& ready) {
  if (ready.changed) {
    node_.log()(LogLevel::kInfo, absl::StrCat("incarnation ", recovery_.marker(), ": ", ready.why,
                                              "; grace for ", DurationText(ready.grace)));
  }
  if (sentinels_ != nullptr) sentinels_->OnPrimaryUp();
  node_.SetUp();
  if (ready.changed) node_.feed().Announce();
}

}  // namespace holdfast::redis
