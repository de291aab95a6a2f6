// SPDX-License-Identifier: Apache-2.0
//
// What a session holds, and what may still be relied on. A hold that is lost
// once, by whichever clock or word, stays lost: a pong that arrives after the
// end of a validity does not bring it back, for somebody else may hold by then.
//
// Pure: time is handed in and never goes back. Threading: none.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "client/lib/session.h"
#include "client/lib/validity.h"
#include "holdfast/v1/session.pb.h"
#include "src/base/clock.h"

namespace holdfast::client {

// What was asked for with a hold, and is not said in its grant.
struct HoldTerms {
  uint32_t limit = 0;
  absl::Duration feed;
  absl::Duration lease = {};  // 0: the session's
  absl::Duration min_hold = {};
  std::string note = {};
  absl::Duration default_max_hold = {};  // the daemon's; 0: none, or the request set its own
};

class HoldBook {
 public:
  explicit HoldBook(SessionValidity session) : session_(session) {}

  void SetSpan(absl::Duration span, absl::Duration margin) { session_.SetSpan(span, margin); }
  // For TTL 0 on a direct connection: resumes list an expired hold until its max hold, because the
  // daemon keeps it for work that has stalled.
  void KeepExpiredHolds() { keeps_expired_ = true; }

  // A grant of a request that was sent at `sent`.
  void OnGrant(BootTime sent, const v1::Grant& grant, BootTime now, const HoldTerms& terms = {});
  // An answered ping. Without `valid_for` it speaks for the session only; with it, also for the
  // holds whose grant had been heard when it was sent.
  void OnPong(BootTime sent, std::optional<absl::Duration> valid_for, BootTime now) {
    OnPong(sent, PongTimes{valid_for, {}}, now);
  }
  void OnPong(BootTime sent, const PongTimes& pong, BootTime now);
  // The daemon says so.
  void OnLost(const std::string& hold_id, v1::LossReason reason);
  // The session was taken up again by an `open` that was sent at `sent`: with `kept` it is as if
  // they had been granted anew.
  void OnResumed(BootTime sent, const v1::SessionOpened& opened, BootTime now);
  bool IsResumeLate(BootTime sent, BootTime now) const { return session_.IsResumeLate(sent, now); }
  // After `detached` or the break of a direct connection, only their leases limit the holds.
  void ExtendToLeases(BootTime now);
  // The session is over: all is lost. `told`: the daemon ended it.
  void OnSessionEnd(const std::string& message, bool told);
  // One acquire is being given back. The hold of a single one is not held from here on, and only
  // known to the next daemon, which would leave it to its lease otherwise, until that is answered.
  bool OnRelease(const std::string& hold_id);  // whether the hold is still in use
  // The same of a lost hold, however often it was acquired.
  void OnLostAck(const std::string& hold_id);
  void OnGivenBack(const std::string& hold_id);

  // Marks as lost what is over at `now`.
  void Advance(BootTime now);
  // The holds that were lost since the last call.
  std::vector<std::string> TakeLost();
  // When Advance will find something.
  BootTime NextDeadline() const;
  // The holds that have passed four fifths of the default max hold since the last call.
  std::vector<std::string> TakeNearMaxHold(BootTime now);
  BootTime NextMaxHoldWarning() const;

  // These look at the clock for the one hold.
  bool IsHeld(const std::string& hold_id, BootTime now);
  // 0: it is not held.
  BootTime ValidUntil(const std::string& hold_id, BootTime now);
  bool EndsAtMaxHold(const std::string& hold_id) const;
  std::optional<BootTime> ReleasePendingUntil(const std::string& hold_id) const;
  std::optional<Loss> LossOf(const std::string& hold_id, BootTime now);
  // Whether the hold is past its own validity, its session is over, or it is not known.
  bool IsExpired(const std::string& hold_id, BootTime now);
  // Null: not known.
  const v1::KnownHold* KnownAs(const std::string& hold_id) const;
  // All under which somebody may still work, for a resume: also what is lost, until it expires.
  std::vector<v1::KnownHold> Known(BootTime now) const;
  size_t KnownCount(BootTime now) const;
  // Whether work may still run under one of them: it is not being released.
  bool IsAnyInUse(BootTime now) const;
  // The hold whose validity ends first; empty: nothing is held.
  std::string FirstToEnd() const;
  std::optional<absl::Duration> ShortestLease() const;
  bool session_over() const { return session_over_; }

 private:
  struct Hold {
    v1::KnownHold known;
    HoldValidity validity;
    BootTime heard;      // when its first grant was
    uint32_t count = 1;  // 0: it is being given back
    std::optional<Loss> loss;
    bool expired = false;
    uint32_t unanswered_releases = 0;
    int64_t fencing_token = 0;
    std::string note;
    BootTime granted;
    BootTime min_hold_end;
    BootTime warn_at;  // of the max hold
  };

  static bool IsLive(const Hold& hold) { return hold.count > 0 && !hold.loss.has_value(); }
  bool IsListed(const Hold& hold, BootTime now) const;
  // Null: not known.
  Hold* Find(const std::string& hold_id, BootTime now);
  void Check(const std::string& hold_id, Hold& hold, BootTime now);
  void Lose(const std::string& hold_id, Hold& hold, Loss loss);

  SessionValidity session_;
  bool session_over_ = false;
  bool keeps_expired_ = false;
  std::map<std::string, Hold> holds_;
  std::vector<std::string> lost_;
};

}  // namespace holdfast::client
