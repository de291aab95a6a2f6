// SPDX-License-Identifier: Apache-2.0
//
// Records the starts, ends and refusals of jobs, which the server writes to the store. A job is an
// acquire of `holdfast run` or `holdfast hold`, or any acquire with a minimum hold. Its hold's id
// says so (api/hold_id.h). Nothing here affects a lock.
#pragma once

#include "src/engine/api/commands.h"
#include "src/engine/api/history_event.h"
#include "src/engine/api/hold_id.h"
#include "src/engine/records/hold.h"
#include "src/engine/support/environment.h"

namespace holdfast::engine {

// In all of these, `session` is null for a sessionless acquire.
bool IsJob(const AcquireFields& command, const Session* session);

// `grant` has the event's name, owner, hold id and token. Call it for a job's new ownership only.
void RecordJobStart(HistoryEvent grant, const AcquireFields& command, const Session* session,
                    const Environment& env);
// Does nothing unless the command is a job's. `response` is no grant.
void RecordJobRefusal(const AcquireFields& command, const KeyName& name, Session* session,
                      const decltype(Reply::result)& response, const Environment& env);

// These do nothing unless the hold is a job's.
void NoteJobJoined(Hold& hold);
void NoteJobRelease(const Release& command, Hold& hold);
// `end` is the hold's event in the other history. `hold` is null if there is no record of it.
void RecordJobEnd(const HistoryEvent& end, const Hold* hold, const Environment& env);

}  // namespace holdfast::engine
