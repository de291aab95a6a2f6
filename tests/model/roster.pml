// SPDX-License-Identifier: Apache-2.0
//
// The roster (src/store/roster.h): daemons end a grace period after any loss of data. One key and
// one client at a time. A daemon that takes no step is dead, frozen or cut off. Times are what is
// left of them, in ticks.
//
//   MOVES    the client resumes at any daemon, and its previous one does not notice
//   SIGNOFF  daemons stop in order
//   OLDER    the last daemon is of 0.4.0: it never keeps or reports, and a reset admits it
//   MINIMUM  a release can leave a minimum hold
//   LAPSES   the entry of a silent daemon expires
//   LATE     the response to a heartbeat can be lost
//   OUTLIVES a replaced primary goes on serving the last daemon
//
// Instead of numbers, `newer` orders the rosters.
#define CONFIRMATION 1
#define TWO_KEEPERS 2
#define TERM 3
#define NEWEST 4
#define ONE_LOSS 5
#define LEFT_LEASES 6
#define EXTENSION 7
#define PROTECTION 8
#define REMEMBERING 9
#define RESET_DOUBT 10
#define MINIMUM_HOLDS 11
#define FROZEN_SEATS 12
#define PROOFS 13  // no rule: fails as soon as a proof ends a grace period while a lock is held
#ifndef WITHOUT
#define WITHOUT 0
#endif
#ifndef FAULTS
#define FAULTS 1
#endif
#ifndef N
#define N 3
#endif
#ifndef MOVES
#define MOVES 0
#endif
#ifndef SIGNOFF
#define SIGNOFF 0
#endif
#ifndef OLDER
#define OLDER 0
#endif
#ifndef MINIMUM
#define MINIMUM 0
#endif
#ifndef LATE
#define LATE 0
#endif
#ifndef OUTLIVES
#define OUTLIVES 0
#endif
#ifndef LAPSES
#define LAPSES 0
#endif
#define L 2
#define has(rule) (WITHOUT != rule)
#define ME (1 << d)
#define two(set) (((set) & ((set) - 1)) != 0)
#define larger(a, b) ((a) > (b) -> (a) : (b))
#define only(condition, step) if :: (condition) -> step :: else fi
#define older (OLDER && d == N - 1)
#define spent (faults == FAULTS)

// The server. A seat lasts one tick.
byte grace, record, protected, seats, confirmed, reported, vouched, here;
byte registry;
bit fenced;    // the record has the epoch of the client's last move
bit declared;  // a minimum hold
// The daemons. `before`: it has opened the previous history. `asked`: its last reset has no response.
byte members, keepers, before, asked, remembers, gone, knows_minimum;
byte roster[N], newer[N], promised[N];
byte stale[N];  // daemons of that roster that have joined again since
// The client relies on its lock for `valid`. `via` is 0 in a minimum hold.
byte valid, via;
// The replaced primary: how long it can promise, and whether two seats were taken when it was confirmed last.
byte old_reach;
bit old_vouched;
byte faults, i, started;

inline promise(length) {
  record = larger(record, length);
  valid = (via == ME -> larger(valid, length) : length);
  via = ME;
  only(!spent || grace > 0, promised[d] = larger(promised[d], length));
  only(MOVES, remembers = remembers | ME; fenced = 1)
}

inline forget_roster() {
  roster[d] = 0;
  newer[d] = 0;
  for (i : 0 .. N - 1) { newer[i] = newer[i] & ~ME };
  i = 0
}

inline register() {
  registry = registry | ME;
  only((confirmed & ME) || !two(seats) || !has(CONFIRMATION), members = members | ME; confirmed = confirmed & ~ME)
}

// After the last grace period, only the lock matters.
inline end_grace() {
  grace = 0; reported = 0; vouched = 0;
  for (i : 0 .. N - 1) { only(spent, roster[i] = 0; newer[i] = 0; promised[i] = 0) }; i = 0;
  only(spent, keepers = 0; before = 0; asked = 0; knows_minimum = 0); skip
}

active [N] proctype daemon() {
  byte d = _pid;
end:
  do
  :: d_step { !((here | gone) & ME) && (d <= started || older) ->
       printf("%d opens\n", d); only(d == started, started++);
       here = here | ME; members = members & ~ME;
       only(grace == 0 || !(before & ME), forget_roster(); keepers = keepers & ~ME; before = before & ~ME);
       only(d == N - 1, old_reach = 0);
       register(); skip }
  :: d_step { (here & ~registry & ME) != 0 -> printf("%d writes its entry\n", d); register(); skip }
  :: d_step { (here & ~members & ME) && (registry & ME) && ((confirmed & ME) || !two(seats)) ->
       printf("%d is a member\n", d); register(); skip }
  // An entry outlasts its daemon's leases and seat.
  :: d_step { (registry & ~seats & ~keepers & ME) && promised[d] == 0 && (LAPSES || (gone & ME)) && !spent ->
       printf("the entry of %d expires\n", d);
       registry = registry & ~ME; members = members & ~ME; confirmed = confirmed & ~ME;
       for (i : 0 .. N - 1) { only(LAPSES, stale[i] = stale[i] | (roster[i] & ME)) }; i = 0 }
  :: d_step { (here & members & ME) && (registry & ME) && grace == 0 && !older && !spent ->
       forget_roster();
       printf("%d keeps roster %d\n", d, registry);
       for (i : 0 .. N - 1) { only(roster[i] != 0 && (here & ~before & (1 << i)), newer[i] = newer[i] | ME) }; i = 0;
       roster[d] = registry; stale[d] = 0; seats = seats | ME; keepers = keepers | ME; asked = asked & ~ME; before = before & ~ME;
       only(declared, knows_minimum = knows_minimum | ME);
       only(promised[d] == 0 && (registry & ~(members | confirmed | gone)) == 0, remembers = remembers & ~ME); skip }
  :: d_step { LATE && (here & members & ~seats & ME) && grace == 0 && !older && !spent ->
       printf("%d takes a seat, and gets no response\n", d); seats = seats | ME }
  :: d_step { (here & members & ~before & ME) && (registry & ME) && grace == 0 && (roster[d] & ~stale[d] & ~confirmed & ~members & ~gone) ->
       printf("%d confirms its roster\n", d); confirmed = confirmed | (roster[d] & ~stale[d] & ~members & ~gone) }
  :: d_step { OLDER && !older && (here & members & ME) && (registry & ME) && (here & ~members & (1 << (N - 1))) ->
       printf("%d resets the replica list\n", d); confirmed = confirmed | 1 << (N - 1); asked = asked | ME }

  :: d_step { (here & members & ME) && (registry & ME) && grace == 0 && record == 0 ->
       printf("%d GRANTS\n", d); assert(valid == 0); via = 0; protected = 0; promise(1) }
  :: d_step { (here & ME) && (registry & ME) && valid > 0 && via != 0 && (via == ME || MOVES) && (record > 0 || grace > 0) &&
              (!older || (members & ME)) ->
       printf("%d renews\n", d); promise(L) }
  :: d_step { (here & ME) && via == ME && valid > 0 ->
       printf("%d releases\n", d); valid = 0; via = 0; record = 0; promised[d] = 0; remembers = remembers & ~ME }
  :: d_step { MINIMUM && !older && (here & members & ME) && via == ME && valid > 0 && record >= valid ->
       printf("%d releases, and a minimum hold remains\n", d);
       via = 0; promised[d] = 0; remembers = remembers & ~ME; knows_minimum = knows_minimum | ME }
  // The server does not know that the client has moved, if that was lost.
  :: d_step { MOVES && (here & remembers & ME) && via != 0 && via != ME && !fenced && record > 0 && (protected == 0 || !has(PROTECTION)) ->
       printf("%d times the session out\n", d); record = 0 }
  :: d_step { SIGNOFF && (here & ME) && grace == 0 && !spent ->
       printf("%d signs off\n", d);
       only(promised[d] == 0 || !has(LEFT_LEASES), registry = registry & ~ME);
       only(knows_minimum & ME, declared = 1);
       gone = gone | ME; here = here & ~ME; seats = seats & ~ME; keepers = keepers & ~ME; members = members & ~ME;
       remembers = remembers & ~ME; confirmed = confirmed & ~ME; asked = asked & ~ME; forget_roster() }

  :: d_step { (here & before & ~reported & ME) && grace > 0 && !older && (!(asked & ME) || !has(RESET_DOUBT)) &&
              (promised[d] > 0 || !(remembers & ME) || !has(REMEMBERING)) && (!(knows_minimum & ME) || !has(MINIMUM_HOLDS)) ->
       printf("%d restores and reports\n", d);
       only(promised[d] > 0 && has(EXTENSION), promised[d] = larger(promised[d], grace));
       record = larger(record, promised[d]);
       only(MOVES && via == ME, fenced = 1);
       reported = reported | ME; vouched = vouched | (keepers & ME) }
  // The code also waits for daemons that are only in the new registry.
  :: d_step { (reported & ME) && grace > 0 && roster[d] != 0 && (roster[d] & ~reported) == 0 &&
              (has(TWO_KEEPERS) -> two(vouched) : vouched != 0) && ((newer[d] & reported) == 0 || !has(NEWEST)) ->
       printf("%d ends the grace period\n", d);
       assert(has(PROOFS) || valid == 0);
       end_grace() }

  // A daemon that first registers with the replaced primary. Its locks cannot expire there (sentinel.pml).
  :: d_step { d == N - 1 && old_reach > 0 && (!old_vouched || !has(FROZEN_SEATS) && old_reach < L) ->
       printf("%d GRANTS on the replaced primary\n", d); assert(valid == 0); via = ME; valid = old_reach; old_reach = 0;
       promised[d] = valid }
  od
}

inline lose(keeps_data) {
  faults++;
  only(OUTLIVES && record == 0 && grace == 0 && !((here | gone) & (1 << (N - 1))), old_reach = L; old_vouched = two(seats));
  // A daemon that missed the last history has reported nothing for it.
  for (i : 0 .. N - 1) {
    only(has(ONE_LOSS) && (before & (1 << i)), roster[i] = 0; newer[i] = 0; keepers = keepers & ~(1 << i));
    stale[i] = 0
  };
  i = 0;
  only(!keeps_data, record = 0; declared = 0; fenced = 0);
  before = here; registry = 0;
  grace = L; protected = (MOVES -> L : 0); here = 0; seats = 0; confirmed = 0; reported = 0; vouched = 0; members = 0
}

active proctype world() {
  do
  :: d_step { printf("tick\n");
       only(grace > 0, grace--); only(record > 0, record--); only(valid > 0, valid--); only(protected > 0, protected--);
       only(old_reach > 0, old_reach--);
       only(valid == 0, via = 0; fenced = 0; knows_minimum = 0; declared = 0);
       only(grace == 0, end_grace());
       seats = 0;
       // A keeper judges its seat when it opens the next history.
       only(has(TERM), keepers = keepers & here & before);
       for (i : 0 .. N - 1) { only(promised[i] > 0, promised[i]--) };
       i = 0 }
  :: d_step { !spent -> printf("THE DATA IS LOST\n"); lose(false) }
  :: d_step { !spent -> printf("THE SERVER RESTARTS WITH ITS DATA\n"); lose(true) }
  od
}
