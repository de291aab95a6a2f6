// SPDX-License-Identifier: Apache-2.0
//
// Sentinel promotes server 1 while server 0 lives on. Any sentinel may do that at any time, as with
// SENTINEL FAILOVER, and the others may never hear of it. Whoever takes no step is cut off.
//
// A poll is one step. One that takes longer is dated at its start, and so allows less.
//
// Both daemons are in the registry of the promoted data, which failover.pml proves. The client of
// the one key can move between them.

// ---- Rules that can be left out
#define CAP 1       // nothing is promised beyond the last confirmation plus the longest lease
#define EXPIRY 2    // a lease or grace period has ended only if it had at the last confirmation
#define TIMEOUT 3   // the same for a session whose client is absent
#define MAJORITY 4  // a confirmation takes a majority of the sentinels
#define REPLICAS 5  // or all replicas
#define RETURN 6    // a confirmation counts only if it is later than that of the daemon's last server
#ifndef WITHOUT
#define WITHOUT 0
#endif
#define rule(name) (WITHOUT != name)

#ifndef LEASE
#define LEASE 2
#endif
// Ticks since something. A confirmation of this age allows nothing.
#define OLD LEASE
#define older(age) age = (age < OLD -> age + 1 : OLD)
// Ends are kept as OLD plus the ticks that are left, so that they can be in the past. 0: released.
#define nearer(end) end = (end > 0 -> end - 1 : 0)
#define max(a, b) ((a) > (b) -> (a) : (b))
#define min(a, b) ((a) < (b) -> (a) : (b))

bit promoted, opened;
byte informed;  // how many of the three sentinels name server 1
byte lease_end[2], grace_end, reported;
bit has_hold[2];  // the server's record is the client's
byte home[2];     // the daemon that last served that record

// The daemons.
bit at[2];
byte confirmed[2] = OLD, promised[2];

byte valid, via;  // the client

#define ended(end) (end + (rule(EXPIRY) -> confirmed[d] : 0) <= OLD)
#define allowed (rule(CAP) -> LEASE - confirmed[d] : LEASE)
#define here at[d]

inline promise(length) {
  lease_end[here] = max(lease_end[here], OLD + length); has_hold[here] = 1; home[here] = d;
  valid = (via == d -> max(valid, min(length, allowed)) : min(length, allowed)); via = d;
  promised[d] = max(promised[d], valid)
}

inline forget_client() { valid = 0; via = 0; has_hold[0] = 0; has_hold[1] = 0 }

inline poll(server, votes) {
  d_step { votes >= (rule(MAJORITY) -> 2 : 1) ->
    here = server; confirmed[d] = 0; printf("the sentinels confirm server %d to %d\n", here, d);
    if
    :: here && !opened -> opened = 1; grace_end = OLD + LEASE
    :: else
    fi; skip }
}

active [2] proctype daemon() {
  byte d = _pid;
end:
  do
  :: poll(0, 3 - informed)
  :: poll(1, informed)
  :: d_step { !here && (!promoted || !rule(REPLICAS)) -> confirmed[d] = 0; printf("replicas confirm server 0 to %d\n", d) }
  :: d_step { here && !rule(RETURN) -> here = 0; printf("%d returns to server 0\n", d) }
  :: d_step { here && grace_end > OLD && !(reported & (1 << d)) ->
       lease_end[1] = max(lease_end[1], (promised[d] > 0 -> OLD + promised[d] : 0));
       reported = reported | (1 << d); grace_end = (reported == 3 -> 0 : grace_end);
       printf("%d has reclaimed\n", d) }
  :: d_step { allowed > 0 && ended(lease_end[here]) && (!here || ended(grace_end)) ->
       printf("%d GRANTS on server %d\n", d, here);
       assert(valid == 0);
       forget_client(); promise(1) }
  :: d_step { allowed > 0 && valid > 0 && (has_hold[here] && lease_end[here] > OLD || here && grace_end > OLD) ->
       promise(LEASE); printf("%d renews on server %d\n", d, here) }
  :: d_step { valid > 0 && via == d && has_hold[here] ->
       forget_client(); lease_end[here] = 0; promised[d] = 0; printf("%d releases\n", d) }
  // A daemon that has changed its server leaves such a hold to its lease. The end is rounded up to a tick.
  :: d_step { !here && has_hold[0] && home[0] == d && via != d ->
       lease_end[0] = (rule(TIMEOUT) -> min(lease_end[0], OLD + 1) : 0); has_hold[0] = 0;
       printf("%d ends the absent client's session\n", d) }
  od
}

active proctype world() {
  do
  :: d_step { printf("tick\n");
       nearer(lease_end[0]); nearer(lease_end[1]); nearer(grace_end); nearer(valid);
       nearer(promised[0]); nearer(promised[1]); older(confirmed[0]); older(confirmed[1]) }
  :: d_step { !promoted -> promoted = 1; printf("SERVER 1 IS PROMOTED\n") }
  :: d_step { promoted && informed < 3 -> informed++ }
  od
}
