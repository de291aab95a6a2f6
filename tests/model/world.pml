// SPDX-License-Identifier: Apache-2.0
//
// What happens whatever the daemons do: time, replication and faults.

inline pass() {
  age_tokens();
  for (i : 0 .. COPIES - 1) {
    down(data[i].lease);
    if
    :: data[i].lease == 0 -> data[i].holder = NOBODY
    :: else
    fi;
    down(data[i].grace);
    down(data[i].blind);
    age_sequences(i);
    for (j : 0 .. LIVES - 1) {
      down(data[i].until[j])
    }
    for (j : 0 .. SERVERS - 1) {
      if
      :: rule(FRESHNESS) -> down(data[i].listed[j])
      :: else
      fi
    }
    settle(i)
  }
  for (i : 0 .. SERVERS - 1) {
    down(server[i].young)
  }
  for (i : 0 .. LIVES - 1) {
    down(daemon[i].valid);
    down(daemon[i].wait);
    down(daemon[i].reach);
    if
    :: daemon[i].reach == 0 -> forget_reach(i)
    :: else
    fi;
    if
    :: daemon[i].known == 1 -> daemon[i].known = 0; forget_reach(i)
    :: daemon[i].known > 1 -> daemon[i].known--
    :: else
    fi;
    down(daemon[i].answer);
    if
    :: daemon[i].answer == 0 -> forget_answer(i)
    :: else
    fi
  }
}

// What waits at this server for acknowledgements will hear that the server is another one.
inline refuse_waiting(s) {
  for (k : 0 .. LIVES - 1) {
    if
    :: daemon[k].answer > 0 && daemon[k].on == s && !daemon[k].sure -> forget_answer(k)
    :: else
    fi
  }
}

inline replicate(s) {
  copy(s, server[s].follows - 1);
  for (i : 0 .. LIVES - 1) {
    if
    :: daemon[i].answer > 0 && daemon[i].on == server[s].follows - 1 && !daemon[i].sure ->
       daemon[i].has = daemon[i].has | bit_of(s);
       ok = 0;
       for (k : 0 .. SERVERS - 1) { ok = ok + ((daemon[i].has & bit_of(k)) != 0) }
       if
       :: ok >= ACKED -> daemon[i].sure = 1; daemon[i].has = 0; daemon[i].on = 0
       :: else
       fi
    :: else
    fi
  }
}

// No longer a primary. Its clients' connections stay; its death is the case in which none is used.
inline demote(s) {
  server[s].leads = 0;
  for (k : 0 .. SERVERS - 1) {
    if
    :: server[k].follows == s + 1 -> server[k].follows = 0
    :: else
    fi
  }
  refuse_waiting(s)
}

inline attach(s) {
  if
  :: server[s].leads -> demote(s)
  :: else
  fi;
  set_former(s, 0);
  server[s].follows = primary + 1;
  server[s].id = server[primary].id;
  server[s].previous = 0;
  list_replicas(primary);
  replicate(s)
}

// With whatever data it has.
inline promote(s) {
#ifdef FAILBACK
  set_former(primary, 1);
  set_former(s, 0);
#endif
  primary = s;
  server[s].leads = 1;
  server[s].follows = 0;
  server[s].unsure = rule(PAST);
  id = server[s].id;
  server[s].previous = id;
  draw_id();
  server[s].id = id
}

// Its run id is a new one, and its connections are broken. A replica keeps its replication id.
inline restart(s) {
  for (i : 0 .. LIVES - 1) {
    if
    :: daemon[i].to == s -> hang_up(i)
    :: else
    fi
  }
  for (i : 0 .. COPIES - 1) {
    if
    :: rule(RUN_ID) -> data[i].listed[s] = 0
    :: else
    fi
  }
  server[s].follows = 0;
  if
  :: server[s].leads ->
     demote(s);
     server[s].leads = 1;
     server[s].previous = server[s].id;
     draw_id();
     server[s].id = id
  :: else
  fi;
  server[s].young = LEASE;
  server[s].unsure = 0
}

// After the last fault only the primary matters: to forget the others leaves far fewer states.
inline fault() {
  faults++;
  if
  :: !more ->
     for (i : 0 .. LIVES - 1) {
       if
       :: daemon[i].to != primary -> hang_up(i)
       :: else
       fi
     }
     for (i : 0 .. COPIES - 1) {
       if
       :: i != primary -> clear(i)
       :: else
       fi
     }
     for (i : 0 .. SERVERS - 1) {
       server[i].follows = 0;
        if
       :: i != primary ->
          refuse_waiting(i);
          server[i].id = 0;
          server[i].previous = 0;
          server[i].young = 0;
          server[i].unsure = 0;
          server[i].leads = 0
       :: else
       fi
     }
     for (i : 0 .. LIVES - 1) { daemon[i].sure = daemon[i].answer > 0; daemon[i].on = 0; daemon[i].has = 0 }
  :: else
  fi;
  tidy()
}

proctype machine(byte s) {
  do
  :: d_step { server[s].follows != 0 ->
       replicate(s);
       tidy();
       printf("replication reaches server %d\n", s) }
  :: d_step { server[s].follows != 0 ->
       server[s].follows = 0;
       printf("server %d loses its link to the primary\n", s) }
  :: d_step { more && s != primary && server[s].follows != primary + 1 ->
       attach(s);
       tidy();
       printf("server %d attaches to server %d and copies all\n", s, primary) }
  :: d_step { more && s != primary && !server[s].leads ->
       demote(primary);
       promote(s);
       fault();
       printf("SERVER %d IS PROMOTED, the old primary demoted\n", s) }
#ifdef FAILBACK
  :: d_step { more && s != primary && server[s].former ->
       demote(primary);
       set_former(primary, 1);
       set_former(s, 0);
       primary = s;
       server[s].leads = 1;
       server[s].returned = 1;
       server[s].unsure = 1;  // Sentinel sends it REPLICAOF NO ONE all the same
       fault();
       printf("SERVER %d IS THE PRIMARY AGAIN, with the data and the id that it had\n", s) }
#endif
#ifdef PARTITION
  :: d_step { more && s != primary && !server[s].leads ->
       promote(s);
       fault();
       printf("SERVER %d IS PROMOTED, the old primary lives on\n", s) }
  :: d_step { more && s != primary && server[s].leads ->
       demote(primary);
       primary = s;
       fault();
       printf("SERVER %d, never demoted, IS THE PRIMARY AGAIN\n", s) }
#endif
  od
}

proctype world() {
  do
  :: d_step { pass();
       tidy();
       printf("  -- a tick --\n") }
#ifndef CALM
  :: d_step { more ->
       clear(primary);
       server[primary].unsure = 1;
       fault();
       printf("SERVER %d IS FLUSHED\n", primary) }
  :: d_step { more ->
       restart(primary);
       fault();
       printf("SERVER %d, the primary, RESTARTS with all its data\n", primary) }
#endif
#ifdef SNAPSHOT
  :: d_step { more && data[DISK].marker == 0 && data[1].marker != 0 ->
       copy(DISK, 1);
       tidy();
       printf("server 1 writes a snapshot\n") }
  :: d_step { more && data[DISK].marker != 0 ->
       copy(1, DISK);
       restart(1);
       fault();
       printf("SERVER 1 RESTARTS from its snapshot\n") }
#endif
#if LIVES == 3 && !defined(UNREAD)
  :: d_step { more && daemon[0].alive ->
       daemon[0].alive = 0;
       hang_up(0);
       daemon[0].number = 0;
       forget_answer(0);
       daemon[2].alive = 1;
       fault();
       printf("DAEMON 0 DIES, daemon 2 is its next life\n") }
#endif
  od
}
