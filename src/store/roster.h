// SPDX-License-Identifier: Apache-2.0
//
// Lets the daemons end a grace period when the store cannot prove which daemons exist, as after a
// restart. docs/internals/store-internals.md, "The roster", has the argument, and
// tests/model/roster.pml checks it. The terms are:
//  * A history is one lifetime of the store's data. Each grace period begins a new one.
//  * A roster is a numbered copy of the store's registry of daemons, in a daemon's memory.
//  * A keeper holds one of a few seats in the store, and reads a roster with each heartbeat. It
//    vouches for its roster until the seat expires.
//  * A member may grant. A daemon becomes one when a member confirms that it has a roster with the
//    daemon's entry, or when fewer than two keepers vouch.
//  * A report says that a daemon has restored its locks after a loss of data.
//
// The grace period may end once every daemon of the newest roster has reported, two keepers among
// them.
//
// It is a pure state machine. The store sends Next() with each write of the daemon's entry, and
// passes the result to OnResponse().
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "src/base/clock.h"

namespace holdfast {

inline constexpr char kUnconfirmedDaemon[] =
    "this daemon is new, and no other daemon has confirmed it yet";

class Roster {
 public:
  // How long a seat lasts. That is about the outage which a lock with the default lease survives.
  static constexpr absl::Duration kLongestTerm = absl::Seconds(20);
  static absl::Duration TermOf(absl::Duration max_lease) {
    return std::min(max_lease, kLongestTerm);
  }

  struct Request {
    bool keeps = false;     // take or renew a seat if there is one, and then list the registry
    bool has_kept = false;  // it has had a seat before
    bool reads = false;     // list the registry in any case
    int64_t confirms = 0;   // the number of this daemon's roster
    // The rest applies in a grace period.
    std::string report = {};   // to be stored in this daemon's entry; it has no spaces
    size_t ends_with = 0;      // end it if the registry still has this many entries; 0: do not
    std::string awaited = {};  // a daemon that has not reported, for the others' logs
  };
  struct Entry {
    std::string name;
    std::string report;  // in this history
  };
  struct Response {
    bool in_grace = false;
    int64_t wanted = 0;               // rosters from this number on have every daemon that waits
    int64_t confirmed = 0;            // the greatest number that a member has confirmed
    bool vouched = false;             // two seats have not expired
    std::vector<Entry> entries = {};  // if the registry was listed
    int64_t number = 0;               // of that list as a roster; 0 in a grace period
    bool keeps = false;               // the call has taken or renewed a seat
  };

  // A daemon that does not `take_part` never keeps or reports, but it waits and confirms as others
  // do.
  Roster(absl::Duration max_lease, bool takes_part)
      : max_lease_(max_lease), takes_part_(takes_part) {}

  // The store has a new history, with this name. It contains no comma or space.
  void OnNewHistory(std::string history, BootTime now);
  // `dated` is when the call was sent, but no later than the server was known to be the only
  // primary.
  void OnResponse(Response response, BootTime dated, BootTime now);
  // This daemon's entry may have expired, so rosters may lack it.
  void OnLapsed();
  // Another daemon has joined or left, and asks this keeper for a new roster.
  void OnCalled() { is_called_ = true; }

  // `may_keep`: the store's own proofs would wait for this daemon too. `restored`: the store has
  // everything again that a client of this daemon may rely on.
  Request Next(bool may_keep, bool restored) const;
  // Whether Next() should be sent at once.
  bool IsUrgent() const;

  bool takes_part() const { return takes_part_; }
  bool is_member() const { return is_member_; }
  // Whether its seat was still live when it found the current history.
  bool vouches() const { return vouches_; }
  // When a daemon that waits is a member at the latest.
  BootTime member_by() const { return joined_ + kLongestTerm; }
  BootTime joined() const { return joined_; }
  // The last time at which every registered daemon was a member.
  BootTime all_members_at() const { return all_members_at_; }

 private:
  struct Copy {
    int64_t number = 0;  // 0: there is none
    std::vector<std::string> names = {};
    BootTime vouches_until = {};
  };

  bool OwesConfirmation() const { return is_member_ && !in_grace_ && wanted_ > confirmed_; }
  // Sets `ends_with_` or `awaited_`.
  void Judge(const std::vector<Entry>& entries);

  const absl::Duration max_lease_;
  const bool takes_part_;

  std::string history_;
  bool in_grace_ = true;
  bool has_served_ = false;  // it has seen some history outside a grace period
  bool is_member_ = false;
  std::optional<int64_t> needs_;  // the roster number whose confirmation makes it a member
  BootTime joined_;
  BootTime all_members_at_;
  int64_t wanted_ = 0;
  int64_t confirmed_ = 0;
  bool is_called_ = false;
  bool has_kept_ = false;
  Copy roster_;

  // Of the history before this one. No older one counts, because grants may have followed it.
  std::string lost_history_;
  Copy lost_roster_;
  bool vouches_ = false;
  size_t ends_with_ = 0;
  std::string awaited_;
};

}  // namespace holdfast
