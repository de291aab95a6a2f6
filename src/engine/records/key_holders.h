// SPDX-License-Identifier: Apache-2.0
//
// What this daemon knows about the holders of a key, for responses and for deadlock detection. That
// is either its own holds, or the holders that the store last reported.
#pragma once

#include <vector>

#include "src/engine/records/key.h"
#include "src/engine/support/environment.h"

namespace holdfast::engine {

// Remembers the store's report. `asked` is when its request was sent.
void NoteHolders(Key& key, std::vector<HolderState> holders, BootTime asked, BootTime now);
void ForgetHolder(Key& key, absl::string_view hold_id);
// The holders, with their ages and remaining leases as of now.
std::vector<HolderState> HoldersOf(const Key& key, const Environment& env);

// The store has granted the key or found it busy (true), or has failed (false).
void NoteTaken(Key& key, bool taken);
// Whether a waiter may get the response that the key is busy. An outage must not be reported as a
// busy key. So while the key has a pending request, it must have been seen held, and the request
// must not have been in flight for a second.
bool IsKnownTaken(const Key& key, BootTime now);

// The store holds the key's requests back until `until`, because other daemons are using the key.
void NoteContended(Key& key, BootTime until);
// Whether that, and not an outage, is why the store has not responded.
bool IsContended(const Key& key, BootTime now);

}  // namespace holdfast::engine
