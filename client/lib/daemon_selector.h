// SPDX-License-Identifier: Apache-2.0
//
// Chooses the daemon that a session goes to next, and when (docs/internals/library-contract.md,
// "Choosing a daemon").
//
// A session has at most one current stream, which carries the session or its resume. A current
// stream is never dropped on suspicion. While it has a Problem, probes ask the other candidates in
// turn, and the first good enough response makes its probe the current stream. Probes change
// nothing at a daemon, so several can be in flight, although only one resume may be.
//
// Candidates are numbered by turns, which the driver maps to addresses in a cycle. The session
// opened at turn 0.
//
// Pure: time and randomness are passed in. Not thread-safe.
#pragma once

#include <deque>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "client/lib/backoff.h"
#include "client/lib/stream_effects.h"
#include "src/base/clock.h"

namespace holdfast::client {

class DaemonSelector {
 public:
  // What is wrong with the current stream, and which response to a probe replaces it.
  enum class Problem {
    kNone,
    kSilent,     // any that is not IMPAIRED, or any from the session's own daemon
    kGoingAway,  // SERVING in time, any from the session's own daemon, or that of an old daemon
    kImpaired,   // SERVING in time, from another daemon, if the problem lasts a moment longer;
                 // or, once, that of an old daemon
  };
  struct Situation {
    Problem problem = Problem::kNone;
    absl::Duration time_left;  // until the session or its first hold expires
    absl::Duration stop_time;  // the last part of that, which the application cannot use
    absl::Duration age;        // of the resume if `resuming`, and otherwise of the session
    bool resuming = false;     // the current stream awaits `opened`
  };

  // Appends its effects to `effects`, which must outlive it.
  DaemonSelector(const Backoff::Random& random, std::vector<StreamEffect>* effects)
      : effects_(*effects), dial_backoff_(random), probe_backoff_(random) {}

  // ---- The current stream

  // 0: there is none.
  StreamId current() const { return current_.stream; }
  // As OnConnected noted it.
  const std::optional<v1::ClientProcess>& process() const { return current_.process; }
  // For any stream. Returns false if that stream has been dropped.
  bool OnConnected(StreamId stream, std::optional<v1::ClientProcess> process);
  // Its daemon has said that it works on the resume.
  void OnResumeProgress(BootTime now) { current_.responded = now; }
  void OnOpened(const std::string& daemon_id);
  // Its daemon has shown that it is not impaired.
  void OnHealthy() { tried_old_daemon_ = false; }
  // `worked`: it served long enough to reset the backoff. `same_address`: its daemon is the first
  // candidate.
  void OnEnded(bool worked, bool same_address, BootTime now);
  // Resets all streams.
  void Drop(bool worked, BootTime now, bool same_address = false);
  // For how long its resume may go without a message. `open_timeout` applies to an old daemon,
  // which sends none before `opened`.
  absl::Duration ResumeTimeout(absl::Duration time_left, absl::Duration open_timeout) const;

  // ---- Probes. The first two return whether to call SwitchTo(stream).

  bool OnProbeResponse(StreamId stream, const v1::Health& health, const Situation& situation,
                       BootTime now);
  bool OnProbeEnded(StreamId stream, const absl::Status& status, const Situation& situation);
  // Resets all other streams. Returns whether the new current stream can take `open` at once.
  // Otherwise it is being connected.
  bool SwitchTo(StreamId stream);
  // Drops all probes.
  void EndSearch();

  // ---- Time

  // Starts the stream or the probe that is due, and drops the probes that are no longer needed.
  // Returns the probe to call SwitchTo with, or 0.
  StreamId Tick(const Situation& situation, BootTime now);
  BootTime next_tick() const;

 private:
  struct Candidate {
    StreamId stream = 0;
    size_t turn = 0;
    std::optional<v1::ClientProcess> process = {};
    std::optional<BootTime> responded = {};
    BootTime switch_at = BootTime::Infinite();  // of a probe that waits to replace the stream
    bool opened = false;
    bool is_old = false;  // its daemon has refused a probe as unknown
  };

  Candidate* FindProbe(StreamId stream);
  Candidate Connect(size_t turn);
  void StartProbe(const Situation& situation, BootTime now);
  void DropProbe(StreamId stream);

  std::vector<StreamEffect>& effects_;
  Backoff dial_backoff_;
  Backoff probe_backoff_;
  Candidate current_ = {.stream = kFirstStream};
  std::deque<Candidate> probes_;  // oldest first
  std::string own_daemon_id_;     // of the last `opened`
  StreamId last_stream_ = kFirstStream;
  size_t last_turn_ = 0;  // that was dialed
  size_t next_turn_ = 1;
  // Since the last `opened`:
  size_t dials_ = 0;
  int replaced_resumes_ = 0;

  bool tried_old_daemon_ = false;                           // since OnHealthy
  absl::Duration dial_timeout_ = absl::InfiniteDuration();  // as of the last tick
  BootTime next_dial_;
  Problem searching_for_ = Problem::kNone;
  BootTime next_probe_;
  BootTime next_probe_if_refused_;  // no later than next_probe_
};

}  // namespace holdfast::client
