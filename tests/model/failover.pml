// SPDX-License-Identifier: Apache-2.0
//
// The failover protocol of docs/internals/store-internals.md, for spin: two daemons, one key, a primary and its replicas.
// README.md says what is left out and why, and how to read a trace.

#ifndef FAULTS
#define FAULTS 2   // promotions, restarts, flushes and daemons' deaths together
#endif
#ifndef LEASE
#define LEASE 1    // ticks; the longest lease, and every hold's
#endif
#ifndef FRESH
#define FRESH 1    // ticks that a heartbeat counts as fresh
#endif
#ifndef ACKED
#define ACKED 0    // N of --replication=acked:N; 0: async
#endif
#ifndef SERVERS
#define SERVERS 2
#endif
#ifdef UNREAD      // a server may carry out late what daemon 0 sent before it connected anew
#undef UNREAD
#define UNREAD 2
#define LIVES 3
#endif
#ifndef LIVES
#define LIVES 2    // of daemons; the third is a restarted one's
#endif
#if defined(FAILBACK) || defined(SESSIONLESS) || defined(RESET)
#define SEQUENCES  // see sequences.pml
#endif
#define REACH (LEASE + FRESH + 1)  // how far ahead holds_until is written
#define NOBODY LIVES

#ifdef SNAPSHOT    // server 1 has an older copy on its disk, with which it may come back
#define DISK SERVERS
#define COPIES (SERVERS + 1)
#else
#define COPIES SERVERS
#endif

#include "rules.pml"

// What one server holds. Every time is what is left of it, so no state knows how late it is.
typedef Data {
  byte marker;     // replication id of the incarnation last seen; 0: none
  byte number;     // drawn whenever a grace opens: a flush changes neither run id nor replication id
  byte holder;
  byte lease;
  byte grace;      // ticks that nothing shortens
  bit settling;    // grace until each entry has reclaimed or its holds_until has passed
  byte blind;      // ticks until the list below has all that were listed lately
  byte listed[SERVERS];  // ticks that having been listed as a replica, and not restarted since, is fresh
  bit reclaimed[LIVES];
  byte beat[LIVES];
  byte until[LIVES];
#ifdef SEQUENCES
  byte parent;     // the number that the data had when this incarnation was opened
  byte opened;     // ticks until that was a lease ago
  bit reset;       // the list of replicas was reset,
  bit parent_reset;  // already then
#endif
}
Data data[COPIES];

typedef Server {
  byte id;         // replication id: new with each restart and each promotion
  byte previous;   // the one before its promotion
  byte young;      // ticks until it has been up for the longest lease
  bit unsure;      // was flushed or promoted in this life
  bit leads;       // takes writes
  byte follows;    // 1 + the server that it has a working link to, as a replica
#ifdef SEQUENCES
  bit former;      // was the primary, and has not been a replica since
  bit returned;    // is the primary again, and no daemon has noticed
#endif
}
Server server[SERVERS];
byte primary;      // where a daemon that connects is sent

typedef Daemon {
  bit alive;
  byte to;         // its connection: the server,
  byte id;         // and what that said it was; 0: none
  byte number;     // of the marker that it knows
  byte reach;      // holds_until, as it wrote it
  byte known;      // ticks until it has paused, since one counted: fresh data elsewhere has it, too
  byte wait;       // ticks until that counts without acknowledgement
  bit counts;
  byte valid;      // the holder's own clock: what is left of the hold
  byte answer;     // a grant or renewal on its way: what is left of it, counted from the send
  bit late;        // that is on a connection to an earlier incarnation
  bit sure;        // as many replicas have it as --replication=acked:N demands; until then
  byte on;         // the server that it waits at,
  byte has;        // and the replicas that have it, a bit each
#ifdef SEQUENCES
  byte from;       // the incarnation of the marker that it knows
  bit promised;    // it has reset the list under that marker
  byte missing;    // the replicas that were listed before its entry, a bit each
  bit saw_reset;   // the list was reset before its entry
  bit recent;      // it remembers the sessionless lease that it granted
#endif
}
Daemon daemon[LIVES];

mtype = { yes, no, granted, refused };  // words of a trace

byte faults;
#define more (faults < FAULTS)

// Scratch, 0 between steps: what differs in it would count as another state.
byte i, j, k, id, ok;
inline tidy() { i = 0; j = 0; k = 0; id = 0; ok = 0 }

#define bit_of(s) (1 << (s))
#define at daemon[d].to

#include "tokens.pml"
#include "sequences.pml"
#include "servers.pml"
#include "daemons.pml"
#ifdef UNREAD
#include "unread.pml"
#endif
#include "world.pml"

init {
  d_step {
    for (k : 0 .. COPIES - 1) { data[k].holder = NOBODY }
    for (k : 0 .. SERVERS - 1) {
      server[k].id = 1;
      server[k].follows = (k == 0 -> 0 : 1)
    }
    server[0].leads = 1;
    daemon[0].alive = 1;
    daemon[1].alive = 1;
    tidy()
  }
  atomic {
#ifdef UNREAD
    run life(0); run life(1); run unread();
#else
    for (k : 0 .. LIVES - 1) { run life(k) }
#endif
    for (k : 0 .. SERVERS - 1) { run machine(k) }
    run world();
    k = 0
  }
}
