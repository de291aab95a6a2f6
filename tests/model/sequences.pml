// SPDX-License-Identifier: Apache-2.0
//
// What only a sequence of operations needs. Each macro adds one, and without them these steps are empty.
//   FAILBACK     a former primary that was never made a replica is the primary again
//   SESSIONLESS  a daemon restores a lease once, and then forgets it
//   RESET        a daemon that the replicas know resets their list, or does so as it signs off (with LIVES=3)

#ifdef SEQUENCES
#define copy_sequences(to, from) data[to].parent = data[from].parent; data[to].opened = data[from].opened; \
                                 data[to].reset = data[from].reset; data[to].parent_reset = data[from].parent_reset
#define clear_sequences(s) data[s].parent = 0; data[s].opened = 0; data[s].reset = 0; data[s].parent_reset = 0
#define age_sequences(s) down(data[s].opened)
#define note_opening(s) data[s].parent = data[s].number; data[s].opened = LEASE; data[s].parent_reset = data[s].reset; \
                        server[s].returned = 0
#define is_parent(s, n) (data[s].parent == n)
#define comes_from(d, n) (daemon[d].from == n)
#define set_former(s, value) server[s].former = value
#define set_recent(d, value) daemon[d].recent = value

// open.lua for a daemon that knew another marker. `learn` follows.
inline mind_origin(d) {
  if
  :: daemon[d].number != 0 && daemon[d].from != data[at].marker &&
     (data[at].parent != daemon[d].number && rule(ORIGIN) ||
      data[at].parent == daemon[d].number && daemon[d].promised && !data[at].parent_reset && rule(PROMISE)) ->
     data[at].settling = 0;
     data[at].grace = (data[at].opened > data[at].grace -> data[at].opened : data[at].grace);
     settle(at);
     printf("[no early end] ")
  :: else
  fi;
  daemon[d].from = data[at].marker;
  daemon[d].promised = 0
}

// Before the entry is written, if the daemon has none that counts.
inline note_missing(d) {
  daemon[d].missing = 0;
  daemon[d].saw_reset = data[at].reset;
  for (k : 0 .. SERVERS - 1) { daemon[d].missing = daemon[d].missing | (data[at].listed[k] > 0 -> bit_of(k) : 0) }
}
#define forget_missing(d) daemon[d].missing = 0; daemon[d].saw_reset = 0
#define need_not_know(d, s) ((daemon[d].missing & bit_of(s)) == 0 || data[at].reset && !daemon[d].saw_reset)
#define has_returned(s) (server[s].returned && rule(EPOCH))

inline reset_list(d) {
  for (k : 0 .. SERVERS - 1) { data[at].listed[k] = 0 }
  data[at].blind = 0;
  data[at].reset = 1;
  list_replicas(at)
}
#else
#define copy_sequences(to, from) skip
#define clear_sequences(s) skip
#define age_sequences(s) skip
#define note_opening(s) skip
#define is_parent(s, number) 0
#define comes_from(d, id) 0
#define set_former(s, value) skip
#define set_recent(d, value) skip
#define mind_origin(d) skip
#define note_missing(d) skip
#define forget_missing(d) skip
#define need_not_know(d, s) 0
#define has_returned(s) 0
#endif

#ifdef SESSIONLESS
#define remembers(d) daemon[d].recent
#else
#define remembers(d) 1
#endif
