// SPDX-License-Identifier: Apache-2.0
//
// Turns the responses to acquires, releases, renewals and force-releases into results.
#pragma once

#include <memory>
#include <string>

#include "src/store/redis/requests/batcher.h"
#include "src/store/redis/requests/call_encoder.h"
#include "src/store/redis/requests/responder.h"

namespace holdfast::redis {

class ReplyReader {
 public:
  class Host {
   public:
    virtual ~Host() = default;
    // A script reports what remains of a grace period.
    virtual void NoteGrace(absl::Duration remaining, const std::string& why) = 0;
    // The server has carried out a request that was sent at `sent`.
    virtual void NoteChange(const StoreRequest& request, BootTime sent, const Result& result) = 0;
    virtual void NoteAudience(bool watched) = 0;
    // The key of an acquire, while there is an audience.
    virtual void NoteKey(const KeyName& name, bool maybe_watched) = 0;
    // A script failed half-way, so watchers may have missed events.
    virtual void NoteMissedEvents() = 0;
  };

  // Everything outlives it.
  ReplyReader(Connection* connection, Batcher* batcher, CallEncoder* encoder, Responder* responder,
              ServerClock* server_clock, Host* host)
      : connection_(*connection),
        batcher_(*batcher),
        encoder_(*encoder),
        responder_(*responder),
        server_clock_(*server_clock),
        host_(*host) {}

  // An error in response to any call.
  void OnError(const Command& command, const redisReply& reply);
  Pipeline::Verdict OnApplied(std::unique_ptr<Command> command, const redisReply& reply);
  Pipeline::Verdict OnRenewed(std::unique_ptr<Command> command, const redisReply& reply);
  Pipeline::Verdict OnForced(std::unique_ptr<Command> command, const redisReply& reply);
  // Whether a script found the data of another incarnation. If so, its grace period is reported.
  bool MetNewIncarnation(const Outcome& outcome);

 private:
  Pipeline::Verdict RetryAfterNewIncarnation(std::unique_ptr<Command> command,
                                             absl::Duration grace);

  Connection& connection_;
  Batcher& batcher_;
  CallEncoder& encoder_;
  Responder& responder_;
  ServerClock& server_clock_;
  Host& host_;
};

}  // namespace holdfast::redis
