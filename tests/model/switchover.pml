// SPDX-License-Identifier: Apache-2.0
//
// The roster on PostgreSQL (src/store/postgres/sql/roster.sql): an asynchronous standby is
// promoted, and the daemons prove that it lacks no grant. One key and one client at a time. A daemon
// that takes no step is dead, frozen or cut off. Times are what is left of them, in ticks.
//
// The standby has a prefix of the log. So instead of serials and revisions, the model notes what
// has happened since it stopped receiving. With OLDER, the last daemon is of 0.4.0.
#define CONFIRMATION 1
#define TWO_KEEPERS 2
#define TERM 3
#define JOINS 4
#define WRITES 5
#define PROTECTION 6
#define MEMBERS_CONFIRM 7
#define NO_OLDER 8
#define PROOFS 9  // no rule: fails as soon as a proof ends a grace period while a lock is held
#ifndef WITHOUT
#define WITHOUT 0
#endif
#ifndef OLDER
#define OLDER 0
#endif
#define N 3
#define LEASE 2
#define WITH(rule) (WITHOUT != rule)
#define HAS(set) ((set >> d) & 1)
#define ADD(set) set = set | (1 << d)
#define DROP(set) set = set & ~(1 << d)
#define TWO(set) ((set & (set - 1)) != 0)
#define IS_OLDER (OLDER && d == N - 1)
#define LESS(time) time = (time > 0 -> time - 1 : 0)

// Sets of daemons. A seat lasts for one tick.
byte joined, confirmed, seats, members, stopped;
byte standby_joined, has_kept;
byte misses;  // the standby lacks its last write, or a join that it has seen
byte awaited, reported, keepers;

byte lease, standby_lease, valid;  // by the record, by its copy, and by the client
bool stored, standby_stored;       // an expired record stays until it is overwritten
bool lags, has_lost_join, promoted, doubted, is_protected;
byte grace, protection;

inline write() {
  if :: lags && WITH(WRITES) -> ADD(misses) :: else fi
}
inline read() {
  if :: has_lost_join && WITH(JOINS) -> ADD(misses) :: else fi
}

active [N] proctype daemon() {
  byte d = _pid;
end:
  do
  :: d_step { !promoted && !HAS(joined) && !HAS(stopped) ->
       printf("%d joins\n", d); ADD(joined); has_lost_join = lags; write() }
  :: d_step { !promoted && HAS(joined) && !HAS(members) && (HAS(confirmed) || !TWO(seats) || !WITH(CONFIRMATION)) ->
       printf("%d is a member\n", d); ADD(members); DROP(confirmed) }
  :: d_step { !promoted && HAS(joined) && HAS(members) && !IS_OLDER ->
       printf("%d takes a seat\n", d); ADD(seats); has_kept = (WITH(TERM) -> 0 : has_kept | seats); read() }
  :: d_step { !promoted && HAS(joined) && (HAS(members) || !WITH(MEMBERS_CONFIRM)) && !IS_OLDER ->
       printf("%d confirms\n", d); confirmed = joined & ~members; read() }
  :: d_step { !promoted && HAS(joined) -> printf("%d is swept\n", d); DROP(joined); DROP(members); DROP(confirmed) }
  :: d_step { !promoted && HAS(joined) -> printf("%d leaves\n", d); DROP(joined); DROP(members); DROP(confirmed); DROP(seats); ADD(stopped) }
  :: d_step { !promoted && HAS(joined) && HAS(members) && lease == 0 ->
       printf("%d GRANTS\n", d); lease = LEASE; valid = LEASE; stored = true; write() }
  :: d_step { !promoted && HAS(joined) && (HAS(members) || !IS_OLDER) && lease > 0 ->
       printf("%d renews\n", d); lease = LEASE; valid = LEASE; write() }
  :: d_step { !promoted && HAS(joined) && stored -> printf("%d releases\n", d); lease = 0; valid = 0; stored = false; write() }

  :: d_step { promoted && !HAS(reported) && !HAS(stopped) && (!IS_OLDER || grace > 0 || protection == 0 || !WITH(NO_OLDER)) ->
       printf("%d registers\n", d); ADD(reported); DROP(awaited);
       doubted = doubted || HAS(misses) || IS_OLDER && WITH(NO_OLDER);
       if :: HAS(seats) || HAS(has_kept) -> ADD(keepers) :: else fi }
  :: d_step { HAS(reported) && stored ->
       printf("the session times out at %d\n", d); lease = 0; stored = false; is_protected = is_protected && !IS_OLDER }
  :: d_step { HAS(reported) && grace == 0 && lease == 0 && (!is_protected || protection == 0) ->
       printf("%d GRANTS\n", d); assert(valid == 0) }
  od
}

active proctype world() {
end:
  do
  :: d_step { printf("tick\n"); seats = 0; LESS(lease); LESS(standby_lease); LESS(valid); LESS(grace); LESS(protection) }
  :: d_step { !lags -> printf("the standby stops receiving\n");
       lags = true; standby_joined = joined; standby_lease = lease; standby_stored = stored }
  :: d_step { lags && !promoted -> printf("PROMOTION\n");
       promoted = true; awaited = standby_joined; lease = standby_lease; stored = standby_stored;
       grace = LEASE; protection = LEASE; is_protected = stored && WITH(PROTECTION);
       joined = 0; members = 0; confirmed = 0; standby_joined = 0; standby_lease = 0; standby_stored = false }
  :: d_step { grace > 0 && awaited == 0 && !doubted && (TWO(keepers) || keepers != 0 && !WITH(TWO_KEEPERS)) ->
       printf("the grace period ends\n"); grace = 0; assert(WITH(PROOFS) || valid == 0) }
  :: d_step { promoted && valid > 0 -> printf("the client releases\n"); valid = 0; lease = 0; is_protected = false }
  od
}
