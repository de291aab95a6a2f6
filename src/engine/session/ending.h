// SPDX-License-Identifier: Apache-2.0
//
// Decides when a session ends, and what becomes of its holds. They are released at once if the
// client closed the session or is known to be gone, and otherwise when it can no longer rely on
// them. To abandon holds is to leave them in the store until their leases end.
//
// In the table, a session is unconfirmed from a resume until its client uses the new stream; the
// client may have made several attempts (src/base/epoch.h). A session survives breaks if it has the
// "resume" feature. It outlives its stream if it has that feature or a reconnect grace, or is
// unconfirmed.
//
// | Cause       | Session                        | Outcome | Why                                 |
// | ----------- | ------------------------------ | ------- | ----------------------------------- |
// | kClosed     | unconfirmed                    | wait    | it may close an abandoned attempt   |
// |             | any other                      | release | the client said so                  |
// | kDropped    | outlives its stream            | wait    | the client resumes                  |
// |             | any other                      | release | its holds end with the stream       |
// | kSilent     | outlives its stream, or a ttl  | wait    | silence proves nothing              |
// |             | any other                      | abandon | only the leases limit its reliance  |
// | kTimeout    | survives breaks, unconfirmed   | abandon | another attempt may be the live one |
// |             | survives breaks                | release | ReliedUntil has passed too          |
// |             | no ttl                         | abandon | only the leases limit its reliance  |
// |             | any other                      | release | the client's validity has ended     |
// | kUnopened   | any                            | abandon | its client may rely on the leases   |
// | kExited     | any                            | release | its process is gone                 |
// | kDrained    | any                            | abandon | the next daemon takes them over     |
// | kSuperseded | any                            | abandon | another daemon has served it since  |
//
// A session that an operator closes is not in the table: its holds are lost one by one, and it
// ends with the last (Session::closing).
#pragma once

#include "absl/status/status.h"
#include "src/base/clock.h"
#include "src/engine/api/commands.h"
#include "src/engine/session/session.h"

namespace holdfast::engine {

enum class EndCause {
  kClosed,      // the client finished the stream in good order
  kDropped,     // the client's side cancelled the stream or closed its connection
  kSilent,      // the stream broke in any other way
  kTimeout,     // Session::ends and Session::relied_until have passed
  kUnopened,    // the same, while the resume of a detachable session awaits the store
  kExited,      // the process of a direct client has ended
  kDrained,     // the daemon shuts down, and the session can move
  kSuperseded,  // the client resumes here with a secret from another daemon
};

enum class EndOutcome {
  kWait,     // the session stays, without a stream, until another cause
  kRelease,  // it ends, and its holds are released
  kAbandon,  // it ends, and its holds are neither released nor renewed
};

EndCause CauseOf(StreamEnd how);

// The table above.
EndOutcome OutcomeOf(const Session& session, EndCause cause);

// The status that ends the stream. OK if the cause is the end of that stream.
absl::Status EndStatus(EndCause cause);

// Whether the client relies on its leases instead of the ttl once its stream has broken. That takes
// a session that survives breaks, and that has no ttl or a direct client. A direct client does so
// in order to outlast a restart of the daemon, so the ttl ends its session only if the stream is
// proved intact.
bool ReliesOnLeases(const Session& session);

// Until when such a client may rely on a hold whose lease and max hold end at these times.
BootTime ReliedUntil(const Session& session, StreamEnd how, BootTime lease_end,
                     BootTime max_hold_end);

// Whether the client may never have received a grant, because it was made just before the stream
// ended. A daemon that wakes from a pause grants what its client has given up on, and only then
// notices that the client has left. No client would release such a hold. So it must not be kept
// beyond its lease, as the hold of a stalled process is.
bool MayBeUnreceived(const Session& session, BootTime granted);

// For a session that has timed out: whether its client had probably left before the grant. A client
// leaves a silent daemon, and repeats its acquires at another. The first daemon can still grant
// them.
bool WasGrantedToNobody(const Session& session, BootTime granted);

}  // namespace holdfast::engine
