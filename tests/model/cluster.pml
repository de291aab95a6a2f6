// SPDX-License-Identifier: Apache-2.0
//
// What Redis Cluster adds to failover.pml: a slot with its own marker and grace period, which a shard's registry may end.
// Shard A has a primary and a replica, shard B never fails, and the slot moves between them. The registry is reduced to what
// failover.pml proves: a daemon registers before it grants at A, and the replica has its entry by then.

#ifndef FAULTS
#define FAULTS 2       // promotions
#endif
#define MOVES 2
#define LEASE 2        // ticks
#define NOBODY 2

// The rules that can be left out: -DWITHOUT=STABLE.
#define STABLE 1       // the registry proves nothing for a while after the shard's slots have changed
#define DIGEST 2       // a promoted replica's data must know the slots that the shard has now
#define PROOF_AGE 3    // a proof does not cover a later promotion
#define ORDER 4        // a daemon reports "reclaimed" only after its requests go to the new primary
#define OLD_RELEASE 5  // the registry proves nothing while a daemon that does not register may be running
#ifndef WITHOUT
#define WITHOUT 0
#endif
#define rule(name) (WITHOUT != name)

#ifdef MIXED           // daemon 1 is of a release without shard registries
#define registers(d) (d == 0)
#else
#define registers(d) true
#endif

#define PRIMARY 0
#define REPLICA 1
#define SHARD_B 2
typedef Data {
  byte holder;
  byte lease;
  byte slot_marker;    // an incarnation of A, or 0 for B
  byte slot_grace;
  byte shard_marker;
  bit registered[2];
  bit pending[2];      // has not reclaimed since the shard's marker changed
  bit digest;          // whether the slot is among the shard's slots
  byte unstable;       // ticks
  bit old_release;
}
Data data[3];

byte incarnation = 1;  // of A's primary
byte since_loss;       // ticks until locks from before the last promotion have expired
bit at_a = 1;
byte moves;

typedef Daemon {
  byte valid;          // by the holder's own clock
  byte requests_to;    // the incarnation of A that its requests go to
  byte registry_at;    // and its registry connection
  byte proof;          // the incarnation that was proved complete; 0: none
}
Daemon daemon[2];

byte i;
#define server (at_a -> PRIMARY : SHARD_B)
#define slot_incarnation (at_a -> incarnation : 0)
#define reaches(d) (!at_a || daemon[d].requests_to == incarnation)
#define is_open(d) (reaches(d) && data[server].slot_marker == slot_incarnation)
#define has_proof(d) (at_a && (daemon[d].proof == incarnation || daemon[d].proof != 0 && !rule(PROOF_AGE)))
#define down(what) what = (what > 0 -> what - 1 : 0)

inline copy_slot(to, from) {
  data[to].holder = data[from].holder;
  data[to].lease = data[from].lease;
  data[to].slot_marker = data[from].slot_marker;
  data[to].slot_grace = data[from].slot_grace
}

inline copy(to, from) {
  copy_slot(to, from);
  data[to].shard_marker = data[from].shard_marker;
  data[to].digest = data[from].digest;
  data[to].unstable = data[from].unstable;
  data[to].old_release = data[from].old_release;
  for (i : 0 .. 1) {
    data[to].registered[i] = data[from].registered[i];
    data[to].pending[i] = data[from].pending[i]
  }
  i = 0
}

inline move_slot(to, from) {
  copy_slot(to, from);
  data[from].holder = NOBODY;
  data[from].lease = 0;
  data[from].slot_marker = 0;
  data[from].slot_grace = 0
}

proctype life(byte d) {
  do
  :: d_step { daemon[d].requests_to != incarnation ->
       daemon[d].requests_to = incarnation;
       if
       :: !registers(d) -> data[PRIMARY].old_release = 1; data[REPLICA].old_release = 1
       :: else
       fi;
       printf("daemon %d connects to A\n", d) }
  :: d_step { registers(d) && daemon[d].registry_at != incarnation &&
              (daemon[d].requests_to == incarnation || !rule(ORDER)) ->
       daemon[d].registry_at = incarnation;
       if
       :: data[PRIMARY].shard_marker != incarnation ->
          data[PRIMARY].shard_marker = incarnation;
          data[PRIMARY].pending[0] = data[PRIMARY].registered[0];
          data[PRIMARY].pending[1] = data[PRIMARY].registered[1]
       :: else
       fi;
       data[PRIMARY].registered[d] = 1;
       data[REPLICA].registered[d] = 1;
       printf("daemon %d registers at A\n", d) }
  :: d_step { daemon[d].registry_at == incarnation ->  // check_shard.lua
       if
       :: data[PRIMARY].digest != at_a ->
          data[PRIMARY].unstable = (rule(STABLE) && (rule(DIGEST) || incarnation == 1) -> LEASE : 0);
          data[PRIMARY].digest = at_a
       :: else
       fi;
       daemon[d].proof = (at_a && data[PRIMARY].unstable == 0 && !data[PRIMARY].pending[0] && !data[PRIMARY].pending[1] &&
                          (!data[PRIMARY].old_release || !rule(OLD_RELEASE)) -> incarnation : 0);
       printf("daemon %d checks A, proof for %d\n", d, daemon[d].proof) }
  :: d_step { reaches(d) ->  // open_slot.lua
       if
       :: data[server].slot_marker != slot_incarnation ->
          data[server].slot_marker = slot_incarnation;
          data[server].slot_grace = (since_loss > data[server].slot_grace -> since_loss : data[server].slot_grace)
       :: else
       fi;
       data[server].slot_grace = (has_proof(d) -> 0 : data[server].slot_grace);
       printf("daemon %d opens the slot, grace %d\n", d, data[server].slot_grace) }
  :: d_step { is_open(d) && (!at_a || !registers(d) || data[PRIMARY].registered[d]) &&
              (data[server].holder == NOBODY && data[server].slot_grace == 0 ||
               data[server].holder == d && daemon[d].valid > 0) ->
       data[server].holder = d;
       data[server].lease = LEASE;
       daemon[d].valid = LEASE;
       printf("daemon %d HOLDS THE KEY\n", d);
       assert(daemon[1 - d].valid == 0) }
  :: d_step { daemon[d].valid > 0 ->
       daemon[d].valid = 0;
       if
       :: is_open(d) && data[server].holder == d -> data[server].holder = NOBODY; data[server].lease = 0
       :: else
       fi;
       printf("daemon %d releases\n", d) }
  :: d_step { is_open(d) && data[server].slot_grace > 0 && daemon[d].valid > 0 &&
              (data[server].holder != d || data[server].lease < daemon[d].valid) ->
       data[server].holder = d;
       data[server].lease = daemon[d].valid;
       printf("daemon %d reclaims\n", d) }
  // The engine has seen its hold wherever its requests go. A former primary still shows it.
  :: d_step { daemon[d].registry_at == incarnation && data[PRIMARY].pending[d] &&
              (daemon[d].valid == 0 || !reaches(d) || data[server].holder == d && data[server].lease >= daemon[d].valid) ->
       data[PRIMARY].pending[d] = 0;
       printf("daemon %d reports that it has reclaimed\n", d) }
  od
}

proctype world() {
  do
  :: d_step { for (i : 0 .. 2) {
         down(data[i].lease);
         data[i].holder = (data[i].lease == 0 -> NOBODY : data[i].holder);
         down(data[i].slot_grace);
         down(data[i].unstable)
       }
       i = 0;
       down(daemon[0].valid);
       down(daemon[1].valid);
       down(since_loss);
       printf("  -- a tick --\n") }
  :: d_step { copy(REPLICA, PRIMARY); printf("replication reaches the replica\n") }
  :: d_step { incarnation <= FAULTS ->
       copy(PRIMARY, REPLICA);
       incarnation++;
       since_loss = LEASE;
       printf("THE REPLICA IS PROMOTED\n") }
  // Before the slot moves again, a daemon and then the replica have noticed that it moved.
  :: d_step { moves < MOVES && data[PRIMARY].digest == at_a && data[REPLICA].digest == at_a ->
       if
       :: at_a -> move_slot(SHARD_B, PRIMARY)
       :: else -> move_slot(PRIMARY, SHARD_B)
       fi;
       at_a = !at_a;
       moves++;
       daemon[0].proof = 0;  // a proof covers only the slots of its own map
       daemon[1].proof = 0;
       printf("THE SLOT MOVES\n") }
  od
}

init {
  atomic {
    for (i : 0 .. 2) { data[i].holder = NOBODY }
    data[PRIMARY].slot_marker = 1;
    data[PRIMARY].shard_marker = 1;
    data[PRIMARY].digest = 1;
    copy(REPLICA, PRIMARY);
    run life(0);
    run life(1);
    run world()
  }
}
