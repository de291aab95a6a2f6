// SPDX-License-Identifier: Apache-2.0
//
// Small steps on what the servers hold.

inline copy(to, from) {
  data[to].marker = data[from].marker;
  data[to].number = data[from].number;
  data[to].holder = data[from].holder;
  data[to].lease = data[from].lease;
  data[to].grace = data[from].grace;
  data[to].settling = data[from].settling;
  data[to].blind = data[from].blind;
  for (k : 0 .. SERVERS - 1) { data[to].listed[k] = data[from].listed[k] }
  for (k : 0 .. LIVES - 1) {
    data[to].reclaimed[k] = data[from].reclaimed[k];
    data[to].until[k] = data[from].until[k];
  }
  copy_sequences(to, from);
  copy_tokens(to, from)
}

inline clear(to) {
  data[to].marker = 0;
  data[to].number = 0;
  data[to].holder = NOBODY;
  data[to].lease = 0;
  data[to].grace = 0;
  data[to].settling = 0;
  data[to].blind = 0;
  for (k : 0 .. SERVERS - 1) { data[to].listed[k] = 0 }
  for (k : 0 .. LIVES - 1) {
    data[to].reclaimed[k] = 0;
    data[to].until[k] = 0;
  }
  clear_sequences(to);
  clear_tokens(to)
}

// The smallest replication id that nobody remembers stands for a random one.
inline draw_id() {
  id = 0;
  do
  :: id++;
     ok = 1;
     for (k : 0 .. SERVERS - 1) { ok = ok && server[k].id != id && server[k].previous != id }
     for (k : 0 .. COPIES - 1) { ok = ok && data[k].marker != id }
     for (k : 0 .. LIVES - 1) { ok = ok && daemon[k].id != id && !comes_from(k, id) }
     if
     :: ok -> break
     :: else
     fi
  od
}

inline draw_number() {
  id = 0;
  do
  :: id++;
     ok = 1;
     for (k : 0 .. COPIES - 1) { ok = ok && data[k].number != id && !is_parent(k, id) }
     for (k : 0 .. LIVES - 1) { ok = ok && daemon[k].number != id }
     if
     :: ok -> break
     :: else
     fi
  od
}

inline down(what) {
  if
  :: what > 0 -> what--
  :: else
  fi
}

// A grace that waits for entries ends with the last of them.
inline settle(s) {
  if
  :: data[s].settling ->
     ok = 1;
     for (k : 0 .. LIVES - 1) {
       ok = ok && (data[s].reclaimed[k] || data[s].until[k] == 0)
     }
     data[s].settling = !ok
  :: else
  fi;
  if
  :: !data[s].settling ->
     for (k : 0 .. LIVES - 1) { data[s].reclaimed[k] = 0 }
  :: else
  fi
}

inline list_replicas(s) {
  if
  :: data[s].marker == server[s].id ->
     for (k : 0 .. SERVERS - 1) {
       if
       :: server[k].follows == s + 1 -> data[s].listed[k] = (rule(CLOCKS) -> FRESH : FRESH + 1)
       :: else
       fi
     }
  :: else
  fi
}
