// SPDX-License-Identifier: Apache-2.0
//
// The commands that the server passes to the engine. events.h has the output.
//
// A command names where its response goes: a channel and a request id. A channel is a session's
// stream or one unary call. The server numbers channels, and never reuses a number.
//
// Each command gets exactly one response, or a Status (src/base/status.h), unless its comment says
// otherwise. An unset optional means the default. Fields that have no comment mean what they mean
// in proto/holdfast/v1.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "absl/time/time.h"
#include "src/base/clock.h"
#include "src/base/names.h"
#include "src/base/store_types.h"
#include "src/engine/api/access.h"
#include "src/engine/api/client_info.h"
#include "src/engine/api/direct_peer.h"
#include "src/engine/api/events.h"

namespace holdfast::engine {

struct ReplyTo {
  uint64_t channel = 0;
  uint64_t request_id = 0;
};

// The fields that all client commands have.
struct CommandHead {
  ReplyTo reply_to;
  // The caller, as authenticated by the server. Empty: the daemon itself, which no policy
  // restricts.
  SharedText principal;
  // When the daemon received the request: `waited` and `wait` count from here.
  BootTime received;
  // The connection that it came on. The daemon's limits are shared fairly among connections.
  uint64_t connection = 0;
  // What identified the principal (AccessPolicy::Accepts). The commands of a session's stream may
  // leave it out: it was checked when the session opened, and is checked again at each reload.
  SharedText credential = {};
};

// In a resume, the client's statement that a hold is still valid, as v1::ValidGrant. With it the
// daemon can write the hold back if the store has lost it.
struct ValidGrant {
  int64_t token = 0;  // 0: the hold cannot be reclaimed
  absl::Duration max_hold_remaining = absl::InfiniteDuration();
  absl::Duration held_for = {};
};

// A hold that the client names in a resume. Without `valid`, its terms are only the mode and limit.
struct KnownHold : HoldTerms {
  KeyName name;
  SharedText owner;
  SharedText hold_id;
  absl::Duration feed = {};
  std::optional<absl::Duration> lease = std::nullopt;
  uint32_t count = 0;  // 0: unknown
  std::optional<ValidGrant> valid = std::nullopt;
};

// Opens or resumes a session. The response is SessionOpened or EndStream.
struct OpenSession {
  CommandHead head;  // its request id is 0
  std::string client_name;
  std::string peer;  // for display
  std::optional<absl::Duration> ttl;
  std::optional<absl::Duration> lease;
  // How long the session outlives its stream. With this or `detachable`, `session_id` and `epoch`
  // are set.
  absl::Duration reconnect_grace;
  // Derived from the session's secret, so only its client can claim it. Empty: the engine makes
  // one.
  SharedText session_id;
  uint64_t epoch = 1;            // of the new secret (src/base/epoch.h)
  bool resume = false;           // the client has proved that `session_id` is its own
  uint64_t earlier_epoch = 0;    // resume: of the secret that the client presents
  std::vector<KnownHold> known;  // resume: all that its client holds
  bool detachable = false;       // the session can leave a draining daemon with its holds (Detach)
  ClientPtr client = nullptr;
  // The "resume" feature: a broken stream does not end the session. It needs `detachable`.
  bool survives_breaks = false;
  // The client's process; only with `survives_breaks`.
  std::shared_ptr<const DirectPeer> direct = nullptr;
  bool from_other_store = false;  // resume: its last daemon is configured with another store
  bool reports_health = false;    // the "health" feature
  bool releases_at_exit = false;  // the "release-at-exit" feature
  // A stationary session serves one hold of the HTTP API. The server pings in the client's place,
  // and the session never moves. Another daemon may still resume it to release its hold. Only with
  // `survives_breaks`.
  bool stationary = false;

  bool resumable() const { return detachable || reconnect_grace > absl::ZeroDuration(); }
};

// The client has repeated all commands that earlier streams of its session left without a response.
// Any other pending command is cancelled, and any hold that the client does not know is released.
// No response.
struct Resumed {
  uint64_t channel = 0;
};

// The client has sent a message after it received `opened`, so it uses this stream. No response.
struct ConfirmResume {
  uint64_t channel = 0;
};

// Asks whether this daemon could serve a session that holds or waits for this key. An invalid name
// means any key. The response is one or two Health events, or EndStream.
struct Probe {
  uint64_t channel = 0;
  KeyName name;
  SharedText principal = {};
  bool from_other_store = false;  // as in OpenSession, and the session holds the key
};

enum class Reentry { kAllow, kRefuse };
enum class Ordering { kDefault, kFifo, kBarging };

// The fields that Acquire and AcquireAll share.
struct AcquireFields : HoldTerms {
  CommandHead head;
  SharedText owner;
  SharedText session_id;
  Reentry reentry = Reentry::kAllow;
  std::optional<absl::Duration> lease;
  absl::Duration wait;
  std::optional<absl::Duration> max_hold;  // explicit 0: no limit
  absl::Duration feed;
  Ordering ordering = Ordering::kDefault;
  SharedText traceparent;
  SharedText command_id;
  ClientPtr client = nullptr;  // only without a session
};

// The response is Grant or NotAcquired.
struct Acquire : AcquireFields {
  KeyName name;
  absl::Duration waited_before = {};  // on earlier streams; it counts for the queue position
  // The request named no owner, and the server has derived one from its session and `command_id`.
  bool owner_is_derived = false;
  bool new_owner = false;  // the client has sent neither this command nor its owner before

  // When the wait began, on this stream or an earlier one.
  BootTime came() const { return head.received - waited_before; }
};

struct KeyAndMode {
  SharedText key;
  Mode mode = Mode::kExclusive;
  uint32_t limit = 0;
};

// The response is AllGranted or NoneGranted. Each key replaces the inherited mode and limit.
struct AcquireAll : AcquireFields {
  SharedText ns;
  std::vector<KeyAndMode> keys;
};

// The acquire of `command.keys[asked]`.
inline Acquire MemberCommand(const AcquireAll& command, size_t asked) {
  const KeyAndMode& key = command.keys[asked];
  Acquire member{command, {command.ns, key.key}};
  member.mode = key.mode;
  member.limit = key.limit;
  return member;
}

struct Renew {
  CommandHead head;
  KeyName name;
  SharedText owner;
  SharedText hold_id;
  std::optional<absl::Duration> lease;
  SharedText command_id;
};

struct Release {
  CommandHead head;
  KeyName name;
  SharedText owner;
  SharedText hold_id;
  SharedText command_id;
  bool nested = false;  // the caller keeps using the hold
  bool undo = false;    // the caller never used the grant, so its minimum hold does not apply
  std::optional<uint32_t> exit_code = std::nullopt;  // of a job
};

// Reverts grants whose response did not reach the caller. It does nothing if a retry of the command
// has received them since. No response.
struct Undo {
  std::vector<Grant> grants;
};

// A progress heartbeat for a hold. The response is FeedAnswer.
struct Feed {
  CommandHead head;  // channel: the session's stream
  SharedText hold_id;
};

// Cancels an acquire of the same channel, which gets CANCELLED unless it has a response already.
// The Cancel itself gets no response.
struct Cancel {
  ReplyTo target;
};

// The client acknowledges the loss of a hold: it has stopped working, so the key may be released.
// The response is LostAckAnswer.
struct LostAck {
  CommandHead head;  // channel: the session's stream
  SharedText hold_id;
};

// The response is Pong.
struct Ping {
  CommandHead head;  // channel: the session's stream
};

// Ends a detachable session at a draining daemon without releasing its holds, so that its client
// can resume it elsewhere. The response is Detached.
struct Detach {
  CommandHead head;  // channel: the session's stream
};

struct Inspect {
  CommandHead head;
  KeyName name;
  bool history = false;
  bool token_only = false;  // the caller needs no clients and no other daemon's waiters
};

// Requests one page, a ListAnswer. Continue with its cursor until that is empty.
struct List {
  CommandHead head;
  std::string ns;
  std::string prefix;
  std::string cursor;
  // The page has only the key that equals `prefix`, even if that is free.
  bool exact = false;
};

// After the response WatchBegan, the channel gets a Watched event for each change to a key of the
// namespace that begins with `prefix`, until it closes.
struct Watch {
  CommandHead head;
  std::string ns;
  std::string prefix;
  bool exact = false;  // only the key that equals `prefix`
};

// Requests one page of this daemon's sessions, oldest first. Continue with SessionsAnswer::next
// until that is 0.
struct ListSessions {
  CommandHead head;
  uint64_t after = 0;
};

// Ends a session: its waiters are refused, and its holds are lost (SESSION_CLOSED). Its stream ends
// when each hold has been acknowledged or released, or has expired. The response CloseSessionAnswer
// does not wait for that.
struct CloseSession {
  CommandHead head;
  SharedText session_id;
};

// Ends holds of a key, regardless of their owner. Those of this daemon's sessions are lost
// (FORCED). Others can no longer be renewed, or end at once with `immediate`. The response is
// ForceAnswer.
struct ForceRelease {
  CommandHead head;
  KeyName name;
  SharedText hold_id;  // empty: all holds of the key
  bool immediate = false;
  std::string note;  // for the log
};

// How a session's stream, or a unary call, ended.
enum class StreamEnd {
  kFinished,    // the client closed it in good order, and its session with it
  kByClient,    // the client cancelled it, or its connection was closed by its side
  kFellSilent,  // the connection broke without a close, so the client may still be alive
  kTimedOut,    // the same, after a silence so long that the daemon's keepalive may have closed it
};

// The channel is gone: nothing more is sent to it. session/ending.h says what happens to its
// session.
struct ChannelClosed {
  uint64_t channel = 0;
  StreamEnd how = StreamEnd::kByClient;
  // The stream still waits for one event, EndStream, which confirms that its locks are released.
  bool awaits_end = false;
};

// The client does not read this stream, so it is ended with SLOW_READER. That counts as a broken
// stream.
struct SlowReader {
  uint64_t channel = 0;
};

// Begins the shutdown. New sessions and acquires are refused, and holds that remain after `limit`
// are lost (DRAINED), unless their session can resume at another daemon. DrainDone follows. A
// second Drain can only shorten the limit.
struct Drain {
  BootTime received;
  absl::Duration limit;
};

// Replaces EngineOptions::policy, and revokes what the new one does not allow. No response.
struct SetPolicy {
  std::shared_ptr<const AccessPolicy> policy;
};

using Command =
    std::variant<OpenSession, Resumed, ConfirmResume, Probe, Acquire, AcquireAll, Renew, Release,
                 Undo, Feed, Cancel, LostAck, Ping, Detach, Inspect, List, Watch, ListSessions,
                 CloseSession, ForceRelease, ChannelClosed, SlowReader, Drain, SetPolicy>;

}  // namespace holdfast::engine
