// SPDX-License-Identifier: Apache-2.0
//
// Decides when a store's connection is opened and when it is given up, for every kind of store.
//
// Silence alone cannot tell a slow store from a dead connection. Leaving a slow store loses locks,
// because a new connection needs many round trips. So a connection is kept for the whole response
// timeout, unless a probe on another connection is answered promptly while it stays silent.
//
// Threading: all on the thread of the loop.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>

#include "src/base/clock.h"
#include "src/store/alarm.h"

namespace holdfast {

// How long a store may take to respond: a fifth of the longest lease plus 1 s, but at least 3 s and
// at most a minute.
absl::Duration ResponseTimeout(absl::Duration max_lease);

// From this round trip time on, a store spends more resources to save round trips.
inline constexpr absl::Duration kSlowResponse = absl::Milliseconds(400);

class Reconnector {
 public:
  // The connection that is being managed. A `turn` is a counter that selects the server, modulo the
  // number of servers.
  class Link {
   public:
    virtual ~Link() = default;
    // Begins an attempt. Ended() follows when it, or the connection that it has opened, is over.
    virtual void Connect(size_t turn) = 0;
    // Since when a response has been due, if one is.
    virtual std::optional<BootTime> WaitingSince() = 0;
    // Ends the attempt or the connection. Ended() follows, now or soon. If it does not, this is
    // called again and the probes go on.
    virtual void GiveUp(absl::Duration waited) = 0;
    // Asks a server on a new connection, and calls `answered` if that server could be used instead.
    // Destroying the result cancels the probe. It may be null.
    virtual std::shared_ptr<void> Probe(size_t turn, std::function<void()> answered) = 0;
  };

  struct Options {
    absl::Duration response_timeout;
    size_t servers = 1;  // the pause doubles after this many attempts
    absl::Duration max_pause = absl::Seconds(2);
    std::function<uint64_t()> random;
  };

  // `clock` and `link` outlive it.
  Reconnector(Options options, const MakeAlarm& make_alarm, const Clock& clock, Link* link);

  void Start(size_t turn = 0);
  // The link is not called after it.
  void Stop();

  // A response has become due.
  void Expect() {
    if (!checking_) StartChecking();
  }
  // The connection works, which resets the backoff.
  void Healthy();
  // Schedules the next attempt.
  void Ended();

  // The response timeout. Attempts that fail slowly raise it until Healthy(), because one step of a
  // handshake can take several round trips and a DNS lookup.
  absl::Duration timeout() const { return options_.response_timeout * patience_; }
  // Whether a response is later than a store that is not slow would send it.
  bool overdue() const;
  // Whether every server has been tried since Healthy().
  bool tried_all() const { return attempts_ >= options_.servers; }
  // During GiveUp(): whether a probe was the reason.
  bool probe_answered() const { return wait_.probe_answered; }
  size_t turn() const { return turn_; }

 private:
  enum class State { kStopped, kPausing, kAttempting, kHealthy };

  // What is known of the response that is due.
  struct Wait {
    std::optional<BootTime> since = {};
    size_t probes = 0;
    std::shared_ptr<void> probe = nullptr;
    bool probe_answered = false;
    // The connection is given up at the next check, unless the response has come.
    bool last_look = false;
  };

  void StartChecking();
  void OnAlarm();
  void Check();

  const Options options_;
  const Clock& clock_;
  Link& link_;
  const std::unique_ptr<Alarm> alarm_;
  State state_ = State::kStopped;
  bool checking_ = false;
  size_t turn_ = 0;
  size_t attempts_ = 0;   // since Healthy()
  int64_t patience_ = 1;  // the factor by which timeout() is raised
  BootTime attempted_at_;
  BootTime next_probe_;
  Wait wait_;
};

}  // namespace holdfast
