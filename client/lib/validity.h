// SPDX-License-Identifier: Apache-2.0
//
// The holder's clock: until when a client may rely on what it was told. Pure
// arithmetic on the boot clock; every rule of it is that of "The holder's
// clock" in proto/holdfast/v1 (Grant, Pong, SessionRequest).
//
// All limits count from when the client *sent* something, because that is
// surely before the daemon received it, and end a margin early, because two
// clocks need not run alike.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "absl/time/time.h"
#include "src/base/clock.h"

namespace holdfast::client {

// What a grant says about time.
struct GrantTimes {
  absl::Duration waited;
  absl::Duration lease;
  std::optional<absl::Duration> max_hold_remaining;  // nullopt: no limit
  absl::Duration safety_margin;
  uint32_t lease_class = 0;  // 0: the daemon has no lease classes
};

// What a pong says about time.
struct PongTimes {
  struct Class {
    uint32_t lease_class = 0;
    absl::Duration valid_for;
    absl::Duration safety_margin;
  };
  std::optional<absl::Duration> valid_for;
  std::vector<Class> classes;
};

// One hold's validity.
class HoldValidity {
 public:
  // `sent`: when the acquire was sent.
  HoldValidity(BootTime sent, const GrantTimes& grant);

  // The same hold was granted once more.
  void OnGrantAgain(BootTime sent, const GrantTimes& grant);
  // A ping that was sent at `sent` was answered, with the least remaining lease of all holds.
  void OnPong(BootTime sent, absl::Duration valid_for);
  // The same by the entry of its lease class, if it has one.
  void OnPong(BootTime sent, const PongTimes& pong);

  // From here on the hold is not to be relied on. Never moves back.
  BootTime until() const;
  // Whether the max hold determines until(). The last lease is cut to the max hold but counted from
  // another request, so the two can differ slightly.
  bool at_max_hold() const { return max_until_ <= lease_until_ + margin_; }
  // The end of the max hold, without and with the safety margin. Infinite: no limit.
  BootTime max_hold_end() const {
    return max_until_.is_infinite() ? max_until_ : max_until_ + margin_;
  }
  BootTime hard_until() const { return max_until_; }
  // How long the lease is: what a holder plans its last moments by.
  absl::Duration lease() const { return lease_; }
  // The lease of its first grant, which limits what pongs report.
  absl::Duration first_lease() const { return first_lease_; }

 private:
  uint32_t lease_class_;
  absl::Duration first_lease_;
  absl::Duration lease_;
  absl::Duration margin_;
  BootTime lease_until_;
  BootTime max_until_ = BootTime::Infinite();
};

// The session's own validity: a silent client is taken for dead after its ttl.
class SessionValidity {
 public:
  // `sent`: when `open` was sent. ttl 0: the stream alone stands for the session.
  SessionValidity(BootTime sent, absl::Duration ttl, absl::Duration safety_margin);

  void OnPong(BootTime sent);
  // The daemon has left the holds to their leases, the last of which is valid until `last_hold`.
  void ExtendToLeases(BootTime last_hold);
  // A resume was accepted. Its daemon enforces the ttl again, so this can move until() back.
  void OnResumed(BootTime sent);
  // Whether OnResumed would move until() back and leave too little time for a pong.
  bool IsResumeLate(BootTime sent, BootTime now) const;
  // Applies to later pongs and resumes.
  void SetSpan(absl::Duration ttl, absl::Duration safety_margin) {
    ttl_ = ttl;
    margin_ = safety_margin;
  }
  BootTime until() const { return until_; }

 private:
  absl::Duration ttl_;
  absl::Duration margin_;
  BootTime until_;
};

// How often to ping: a third of what runs out first, so that two pings may fail. `valid_for` is
// what the last pong said: with less than half of the lease left its renewal is late, and only a
// pong tells that it came after all. Then it is a tenth of the lease.
absl::Duration PingInterval(absl::Duration ttl, std::optional<absl::Duration> shortest_lease,
                            std::optional<absl::Duration> valid_for);

}  // namespace holdfast::client
