// SPDX-License-Identifier: Apache-2.0
//
// What a daemon does, and what its scripts do at the server.

#define connected(d) (daemon[d].id != 0 && server[at].leads)
// What the last question of a batch answers.
#define same(d) (connected(d) && daemon[d].id == server[at].id)
#define in_grace(s) (data[s].grace > 0 || data[s].settling)

#if LIVES == 3
#define entry(d) (d == 2 && !rule(LIFE) -> 0 : d)
#define holders ((daemon[0].valid > 0) + (daemon[1].valid > 0) + (daemon[2].valid > 0))
#else
#define entry(d) d
#define holders ((daemon[0].valid > 0) + (daemon[1].valid > 0))
#endif

inline forget_answer(d) {
  daemon[d].answer = 0;
  daemon[d].late = 0;
  daemon[d].on = 0;
  daemon[d].has = 0;
  forget_token(d);
  daemon[d].sure = 0
}

inline forget_reach(d) { daemon[d].reach = 0; daemon[d].wait = 0; daemon[d].counts = 0; forget_missing(d) }
inline hang_up(d) { daemon[d].to = 0; daemon[d].id = 0 }

// Another marker than it knew.
inline learn(d) {
  if
  :: daemon[d].number != data[at].number ->
     mind_origin(d);
     daemon[d].number = data[at].number;
     daemon[d].late = daemon[d].answer > 0;
     forget_reach(d)
  :: else
  fi
}

inline open_grace(d) {
  // Early only where this server was a replica when the last heartbeat that it has was written, and that is fresh.
  ok = same(d) && data[at].marker != 0 && !has_returned(at) && (!in_grace(at) || !rule(SETTLED)) &&
       (data[at].listed[at] > 0 || !rule(LISTED)) &&
       (data[at].marker == server[at].previous || !rule(PREVIOUS));
  if
  :: !rule(GRACE)
  :: rule(GRACE) && ok ->
     data[at].settling = 1;
     data[at].grace = 0;
     printf("[grace until all entries are settled] ")
  :: rule(GRACE) && !ok && data[at].marker == 0 && !server[at].unsure ->
     data[at].grace = server[at].young;
     printf("[no marker, grace of %d] ", server[at].young)
  :: else ->
     data[at].settling = 0;
     data[at].grace = LEASE;
     printf("[full grace] ")
  fi;
  data[at].blind = (data[at].marker == 0 && !server[at].unsure && server[at].young == 0 -> 0 : FRESH);
  for (k : 0 .. SERVERS - 1) { data[at].listed[k] = 0 }
  note_opening(at);
  data[at].marker = daemon[d].id;
  list_replicas(at);
  for (k : 0 .. LIVES - 1) { data[at].reclaimed[k] = 0 }
  settle(at);
  if
  :: rule(NUMBER) -> draw_number(); data[at].number = id
  :: else
  fi
}

// Each script that writes begins so: `ok` says whether it may go on.
inline enter(d) {
  if
  :: !rule(MARKER) -> ok = 1
  :: rule(MARKER) && (data[at].marker != daemon[d].id || has_returned(at)) -> open_grace(d); learn(d); ok = 0
  :: else -> ok = data[at].number == daemon[d].number; learn(d)
  fi
}

inline connect(d) {
#ifdef UNREAD
  if
  :: d == 0 && daemon[0].id != 0 ->
     daemon[UNREAD].to = daemon[0].to;
     daemon[UNREAD].id = daemon[0].id;
     daemon[UNREAD].number = daemon[0].number
  :: else
  fi;
#endif
  if
  :: !daemon[d].counts -> forget_reach(d)
  :: else
  fi;
  at = primary;
  daemon[d].id = server[primary].id;
  daemon[d].late = daemon[d].answer > 0
}

inline heartbeat(d) {
  if
  :: rule(HEARTBEAT) -> enter(d)
  :: else -> ok = 1
  fi;
  if
  :: ok ->
     if
     :: same(d) && daemon[d].reach < REACH - 1 -> note_missing(d)
     :: else
     fi;
     list_replicas(at);
     data[at].until[entry(d)] = REACH;
     if
     :: same(d) ->
        if
        :: daemon[d].reach > 0 && daemon[d].reach < REACH - 1 -> daemon[d].counts = 0; daemon[d].known = 0
        :: else
        fi;
        if
        :: !daemon[d].counts -> daemon[d].wait = FRESH
        :: else
        fi;
        daemon[d].known = (daemon[d].known -> 2 : 0);
        daemon[d].reach = REACH
     :: else
     fi
  :: else
  fi
}

// Whether the extension counts: all replicas have it, or those that lack it are too stale to matter.
inline count(d) {
  ok = data[at].blind == 0 || daemon[d].known || !rule(BLIND);
  for (k : 0 .. SERVERS - 1) {
    if
    :: k == at || need_not_know(d, k)
    :: k != at && !need_not_know(d, k) && server[k].follows == at + 1 -> ok = ok && data[k].until[entry(d)] >= daemon[d].reach
    :: else -> ok = ok && (data[at].listed[k] == 0 || !rule(UNLISTED))
    fi
  }
  if
  :: ok || daemon[d].wait == 0 || !more -> daemon[d].counts = 1; forget_missing(d); daemon[d].known = (daemon[d].reach > REACH - 2 -> daemon[d].reach + 2 - REACH : 0); daemon[d].wait = 0
  :: else
  fi
}

// Script, question and answer in one step: what comes between them can only have the answer refused.
inline take(d) {
  enter(d);
  if
  :: ok && (data[at].holder != d || daemon[d].valid == 0) ->
     ok = !in_grace(at) && (data[at].holder == d || data[at].holder == NOBODY)
  :: else
  fi;
  if
  :: ok -> data[at].holder = d; data[at].lease = LEASE
  :: else
  fi;
  ok = ok && (same(d) || !rule(ASKING));
  if
  :: ok ->
     daemon[d].answer = LEASE;
     set_recent(d, 1);
     make_token(d);
     daemon[d].sure = ACKED == 0 || !more;
     daemon[d].on = (daemon[d].sure -> 0 : at)
  :: else
  fi
}

inline reclaim(d) {
  if
  :: daemon[d].late && rule(CLOSING) -> forget_answer(d)
  :: else
  fi;
  if
  :: daemon[d].valid > 0 && remembers(d) &&
     (data[at].holder != d || data[at].lease < daemon[d].valid || !rule(LENGTHEN)) ->
     data[at].holder = d;
     data[at].lease = daemon[d].valid
  :: else  // A renewal that came first has more, and a reclaim shortens nothing.
  fi;
  set_recent(d, 0);
  reclaim_token(d);
  data[at].reclaimed[entry(d)] = data[at].settling;
  settle(at)
}

// Data that has this write has all the daemon's earlier ones on this server. So nobody waits for the daemon, unless it
// has yet to restore what it granted on another. Its client goes on relying on the hold.
inline sign_off(d) {
  data[at].until[d] = (in_grace(at) && !data[at].reclaimed[d] && rule(OWING) -> daemon[d].valid : 0);
  data[at].reclaimed[d] = 0;
  settle(at);
  forget_answer(d);
  forget_reach(d);
  daemon[d].known = 0;
  daemon[d].alive = 0;
  hang_up(d);
  daemon[d].number = 0
}

#ifdef UNREAD
#define breaks(d) (d == 0)  // its connection may end without a reason
#else
#define breaks(d) 0
#endif
#define knows_marker(d) (connected(d) && (!rule(MARKER) || !rule(HEARTBEAT) || \
                         data[at].marker == daemon[d].id && data[at].number == daemon[d].number && !has_returned(at)))

proctype life(byte d) {
  do
  :: d_step { daemon[d].alive && (at != primary || daemon[d].id != server[primary].id || breaks(d)) ->
       connect(d);
       printf("daemon %d connects to server %d\n", d, at) }
  :: d_step { connected(d) && daemon[d].reach < REACH ->
       heartbeat(d);
       tidy();
       printf("daemon %d writes its entry\n", d) }
  :: d_step { same(d) && knows_marker(d) && daemon[d].reach > 0 && !daemon[d].counts ->
       count(d);
       tidy();
       printf("daemon %d: does its holds_until count? %e\n", d, (daemon[d].counts -> yes : no)) }
  :: d_step { connected(d) && daemon[d].answer == 0 && daemon[d].valid < LEASE &&
              (daemon[d].counts && daemon[d].reach >= LEASE || !rule(REACHING)) ->
       take(d);
       tidy();
       printf("daemon %d asks for the key: %e\n", d, (daemon[d].answer > 0 -> granted : refused)) }
  :: d_step { daemon[d].answer > 0 && daemon[d].sure ->
       tell_token(d);
       daemon[d].valid = daemon[d].answer;
       forget_answer(d);
       printf("daemon %d HOLDS THE KEY\n", d);
       assert(holders <= 1) }
  :: d_step { daemon[d].alive && daemon[d].valid > 0 && daemon[d].answer == 0 ->
       daemon[d].valid = 0;
       if
       :: knows_marker(d) && data[at].holder == d -> data[at].holder = NOBODY; data[at].lease = 0
       :: else
       fi;
       printf("daemon %d releases\n", d) }
  :: d_step { knows_marker(d) && in_grace(at) && !data[at].reclaimed[entry(d)] &&
              (data[at].settling || (daemon[d].valid > 0 && remembers(d) && data[at].holder != d)) ->
       reclaim(d);
       tidy();
       printf("daemon %d has reclaimed\n", d) }
#ifdef SIGNOFF
  :: d_step { d == 0 && knows_marker(0) ->
       sign_off(0);
       tidy();
       printf("DAEMON 0 SIGNS OFF\n") }
#endif
#ifdef RESET
  :: d_step { more && same(d) && knows_marker(d) && !data[at].reset && (daemon[d].known && daemon[d].counts || !rule(KNOWN)) ->
       reset_list(d);
       daemon[d].promised = 1;
       tidy();
       printf("daemon %d resets the list of replicas\n", d) }
#if LIVES == 3
  :: d_step { d == 0 && more && same(0) && knows_marker(0) && daemon[0].answer == 0 && daemon[0].known && daemon[0].counts ->
       reset_list(d);
       sign_off(0);
       daemon[2].alive = 1;
       tidy();
       printf("DAEMON 0 SIGNS OFF, daemon 2 is its next life\n") }
#endif
#endif
  od
}
