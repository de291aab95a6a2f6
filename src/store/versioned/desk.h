// SPDX-License-Identifier: Apache-2.0
//
// What this daemon knows of one key, and the requests for it: one batch is at work, the others wait
// behind it. Plain data; the store says what happens to it.
#pragma once

#include <cstdint>
#include <deque>
#include <string>
#include <vector>

#include "src/base/clock.h"
#include "src/base/names.h"
#include "src/store/versioned/record_service.h"
#include "src/store/versioned/state_codec.h"
#include "src/store/versioned/step.h"

namespace holdfast::versioned {

struct Desk {
  KeyName name;

  // As of the last answer or change that was heard of; at first, that there is no record.
  Version version;
  int64_t as_of = 0;
  KeyState state;
  Moments moments;
  bool no_lock = false;  // something that no daemon of this version wrote

  std::deque<Asked> waiting;
  std::vector<Asked> at_work;  // empty: idle
  Version based_on;            // what is known of the key when they were carried out,
  Step step;                   // and what comes of them
  Moments step_moments;
  int tries = 0;
  uint64_t read = 0;        // the number of the read that is to confirm the step; 0: none
  bool one_by_one = false;  // together they are too large
  bool pinned = false;      // the service has refused them a new owner
  // When a waiter tries a pinned key again. It doubles until the key has a new owner.
  absl::Duration pinned_retry = {};

  bool subscribed = false;
  bool watched = false;
  bool looked_after = false;        // somebody watches its namespace
  std::vector<SharedText> granted;  // holds that this daemon was answered, and that live

  // When to look at it next: to drop what is over, or to forget it.
  BootTime alarm = BootTime::Infinite();

  bool remembered = false;  // for its moments alone

  bool idle() const { return at_work.empty() && waiting.empty(); }
};

}  // namespace holdfast::versioned
