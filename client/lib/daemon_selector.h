// SPDX-License-Identifier: Apache-2.0
//
// Chooses the daemon that a session connects to next, and when.
//
// Candidates are numbered by turns, which the driver maps to addresses in a cycle. The session
// opened at turn 0.
//
// Pure: time and randomness are passed in. Not thread-safe.
#pragma once

#include <vector>

#include "client/lib/backoff.h"
#include "client/lib/stream_effects.h"
#include "src/base/clock.h"

namespace holdfast::client {

class DaemonSelector {
 public:
  // Appends its effects to `effects`, which must outlive it.
  DaemonSelector(Backoff::Random random, std::vector<StreamEffect>* effects)
      : effects_(*effects), backoff_(std::move(random)) {}

  // The stream that carries the session or its resume. 0: there is none.
  StreamId current() const { return current_; }

  // The current stream got `opened`.
  void OnOpened() { failures_ = 0; }
  // The current stream has ended. `worked`: it served long enough to reset the backoff.
  // `same_address`: its daemon is the first candidate.
  void OnEnded(bool worked, bool same_address, BootTime now);
  // Resets the current stream, if there is one.
  void Drop(bool worked, BootTime now);

  // Starts a stream if there is none and the backoff has passed.
  void Tick(BootTime now);
  BootTime next_tick() const { return current_ == 0 ? next_dial_ : BootTime::Infinite(); }

 private:
  std::vector<StreamEffect>& effects_;
  Backoff backoff_;
  StreamId current_ = kFirstStream;
  StreamId last_stream_ = kFirstStream;
  size_t turn_ = 0;
  size_t failures_ = 0;
  bool same_address_ = false;
  BootTime next_dial_;
};

}  // namespace holdfast::client
