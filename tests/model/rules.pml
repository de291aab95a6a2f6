// SPDX-License-Identifier: Apache-2.0
//
// The rules that can be left out, one at a time: -DWITHOUT=GRACE. Each then ends in two holders.

#define GRACE 1        // a new marker opens a grace
#define MARKER 2       // scripts compare the marker
#define NUMBER 3       // the marker has a number, new with each grace
#define SETTLED 4      // a promotion during a grace period ends none early
#define CLOSING 5      // "reclaimed" is said after closing the connections to earlier incarnations
#define ASKING 6       // each batch ends by asking the server who it is
#define HEARTBEAT 7    // heartbeats compare the marker, too
#define UNLISTED 8     // "no replica is listed" is not "all have it"
#define RUN_ID 9       // a replica that restarted is another one
#define LIFE 10 // each life of a daemon has an entry of its own
#define PAST 11        // a promoted server is not new, however long it has been up
#define FRESHNESS 12   // a stale registry ends no grace early
#define LISTED 13      // nor does a server that was not seen as a replica of the marker's incarnation
#define PREVIOUS 14    // nor one that was promoted twice since
#define REACHING 15    // nothing is granted past what counts of holds_until
#define TOKEN 16       // reclaims raise the last token to what their daemon knows (-DTOKENS)
#define BLIND 17       // new data does not know which replicas were listed a moment ago
#define CLOCKS 18      // servers' clocks differ by no more than the daemons allow for
#define LENGTHEN 19    // a reclaim shortens no lease (LEASE=2)
#define ORIGIN 20      // a daemon that comes from a primary whose data this one lacks opens a full grace (SESSIONLESS)
#define EPOCH 21       // so does the sentinels' epoch, at a primary that returns (FAILBACK)
#define PROMISE 22     // and a daemon whose reset of the replica list the data lacks (RESET)
#define KNOWN 23       // only a daemon that counts resets the list (RESET)
#define OWING 24       // a daemon that signs off before it has reclaimed is still waited for (SIGNOFF)

#ifndef WITHOUT
#define WITHOUT 0
#endif
#define rule(name) (WITHOUT != name)
