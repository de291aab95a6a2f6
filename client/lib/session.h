// SPDX-License-Identifier: Apache-2.0
//
// A session with a daemon: holds that live as long as this program does. The
// daemon renews them; this side pings, computes until when it may rely on each
// hold (validity.h), and says `lost` itself when nobody else does.
//
//   auto channel = holdfast::client::Connect("127.0.0.1:7420");
//   auto session = holdfast::client::Session::Open(*channel, {.client_name = "reports 1.0"});
//   if (!session.ok()) return session.status();
//   v1::AcquireRequest request;
//   request.set_key("reports/daily");
//   *request.mutable_wait() = holdfast::client::ToMessage(absl::Seconds(5));
//   auto answer = (*session)->Acquire(request);
//   if (!answer.ok()) return answer.status();                  // the daemon or its store is away
//   if (!answer->has_grant()) return Busy(answer->holders());  // somebody else holds it
//   const std::string hold = answer->grant().hold_id();
//   while (MoreToDo() && (*session)->IsHeld(hold)) DoSome(answer->grant().fencing_token());
//   (*session)->Release(hold);
//
// A hold that is lost once stays lost, whatever arrives later: stop working
// under it, then LostAck. Destroying the session releases what it still holds.
//
// With `reconnect`, a session resumes after a broken stream or a drain, at any
// daemon on the store (docs/internals/protocol.md, "When a stream ends"). Meanwhile its holds
// stay valid up to their limits, and commands wait. The user gets kAway and kBack,
// and kLost for each hold that was not kept. If the session cannot resume, the end
// of its stream loses all holds at once, because the daemon may have freed them.
//
// Threading: all methods may be called from any thread. Acquire and the other
// commands block for their answer. on_event is called on a thread of the
// session's own; it must be quick and must not call commands.
#pragma once

#include <grpcpp/channel.h>

#include <functional>
#include <memory>
#include <optional>
#include <stop_token>
#include <string>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "holdfast/v1/session.pb.h"
#include "src/base/clock.h"
#include "src/base/limits.h"

namespace holdfast::client {

// Why a hold ended without being released.
struct Loss {
  v1::LossReason reason = v1::LOSS_REASON_UNSPECIFIED;
  // Whether the daemon said so; otherwise its validity ended by this side's clock, or the
  // connection did.
  bool told = false;
  // What ended the stream, for people, where that was the loss.
  std::string message;
  // Whether it was the max hold that ended by this side's clock.
  bool at_max_hold = false;
};

struct SessionEvent {
  enum class Kind {
    kLost,         // `hold_id`
    kContended,    // `hold_id`: somebody waits for its key
    kNearMaxHold,  // `hold_id` has used four fifths of the default max hold, which is `limit`
    kDraining,     // the daemon shuts down within `limit`, and the holds are lost then, of which
                   // `hold_id` is one; empty: there is none. Not told if the session moves
    kAway,   // the stream is over or silent, and the session looks for a daemon. `limit`: for so
             // long `hold_id` stays valid, the first to end; the session where it is empty
    kBack,   // it has been taken up again
    kEnded,  // the session is over; see end_status(). What it held is lost
  };
  Kind kind = Kind::kLost;
  std::string hold_id;
  absl::Duration limit;
  bool is_waiting = false;  // of kAway: an acquire is unanswered
};

struct DialedChannel {
  std::shared_ptr<grpc::Channel> channel;
  std::string address;
};

struct ResumeAttempt {
  size_t failures = 0;        // since the last `opened`
  bool same_address = false;  // the same candidate as in the last call
  size_t turn = 0;            // the candidate, counted in a cycle from the session's first
};

struct SessionOptions {
  std::string client_name;
  // What the first channel dialed. Empty: its connection never counts as direct.
  std::string address;
  // How long the daemon waits for a sign of life. 0: the stream alone counts.
  absl::Duration ttl = limits::kDefaultTtl;
  // Pings report renewals, so more frequent ones leave more known validity when an outage begins.
  absl::Duration max_ping_interval = absl::InfiniteDuration();
  // The application gives up this long before its validity ends, so a search for a daemon hurries.
  absl::Duration stop_time;
  // How long Open waits for the daemon.
  absl::Duration open_timeout = absl::Seconds(5);
  // How much longer than the daemon was asked to take a command waits for its answer. Time in which
  // this process stood still counts for neither.
  absl::Duration patience = absl::Seconds(10);
  // A fixed time for which the session outlives its stream, even if this process is killed. From
  // 2 s to 10 min; 0: none. Needs a ttl, and `reconnect`.
  absl::Duration reconnect_grace;
  // A broken stream releases the holds at once. The session still moves on drain.
  bool release_on_disconnect = false;
  // The "release-at-exit" feature in session.proto.
  bool release_at_exit = false;
  // Makes a connection of its own each time (endpoint.h: Connect does), so that it leads to whoever
  // serves now. Called on a thread of the session's own, one call at a time, also to probe other
  // daemons while the session still has one.
  std::function<absl::StatusOr<DialedChannel>(const ResumeAttempt&)> reconnect;
  std::function<void(const SessionEvent&)> on_event;
  // While the session has no daemon: how long a command waits for one, if its own wait is shorter,
  // and how long Close does in order to release. Unset: 1 s for Close, and for an acquire without
  // a reconnect grace; `patience` limits the rest.
  std::optional<absl::Duration> away_timeout;
  // An acquire waits at least this long after its daemon is found silent or gone. Silence can show
  // only after the away timeout.
  absl::Duration failover_time = absl::ZeroDuration();
};

class SessionDriver;

class Session {
 public:
  static absl::StatusOr<std::unique_ptr<Session>> Open(std::shared_ptr<grpc::Channel> channel,
                                                       SessionOptions options);
  ~Session();
  Session(const Session&) = delete;
  Session& operator=(const Session&) = delete;

  // Not getting a busy key is an answer (OUTCOME_NOT_ACQUIRED). Blocks up to the request's wait,
  // and `patience`; a grant that comes later than that is given back. `stop` cancels it likewise.
  absl::StatusOr<v1::AcquireResponse> Acquire(v1::AcquireRequest request,
                                              const std::stop_token& stop = {});
  // The same for several keys, all or nothing. Each of the grants is a hold of its own.
  absl::StatusOr<v1::AcquireAllResponse> AcquireAll(v1::AcquireAllRequest request,
                                                    const std::stop_token& stop = {});
  // Gives one acquire back. From the call on the hold of a single acquire is not held any more.
  // COMMAND_FORGOTTEN: it is over, but the first answer was lost with a stream, so nobody knows
  // whether by this.
  absl::StatusOr<v1::ReleaseResponse> Release(const std::string& hold_id);
  // Release without waiting for the response. `undo`: the grant was never used, so its minimum
  // hold does not apply. `done` is called once, with the daemon's refusal or else OK, when the
  // release is answered or the session ends. It must be quick and must not call this session.
  // `exit_code` is a job's, for the key's history.
  void PostRelease(const std::string& hold_id, bool undo,
                   std::function<void(const absl::Status&)> done = nullptr,
                   std::optional<uint32_t> exit_code = std::nullopt);
  // Renews the hold now, which proves that the store has it. Validity does not change.
  absl::StatusOr<v1::RenewResponse> Renew(const std::string& hold_id);
  // The worker lives: for holds that were acquired with `feed`.
  absl::Status Feed(const std::string& hold_id);
  // Work under a lost hold has stopped: lets the daemon grant the key before the hold's time is
  // over.
  absl::Status LostAck(const std::string& hold_id);
  // LostAck without waiting for the response.
  void PostLostAck(const std::string& hold_id);

  // Whether the hold may be relied on at this moment.
  bool IsHeld(const std::string& hold_id);
  // Until when, as known now: answered pings move it on. In the past: it is not held.
  BootTime ValidUntil(const std::string& hold_id);
  // Whether that time is its max hold, which no renewal moves.
  bool EndsAtMaxHold(const std::string& hold_id);
  // While no daemon has confirmed the hold's release: until when the session repeats it.
  std::optional<BootTime> ReleasePendingUntil(const std::string& hold_id);
  // nullopt: held, or not known (never granted, released, or acknowledged as lost).
  std::optional<Loss> LossOf(const std::string& hold_id);
  // Whether the hold is past its own validity or its session is over. A hold can be lost earlier.
  bool IsExpired(const std::string& hold_id);
  // How many holds a resume would list.
  size_t HoldCount();
  // The address of its daemon. Empty while it is between two.
  std::string Address();
  // Whether the session is between two daemons.
  bool IsMoving();
  // Whether the daemon is connected, and would take this process's exit for a break.
  bool NeedsCloseAtExit();
  // Whether an acquire of the key by this owner was given up, and is still unanswered.
  bool HasAbandoned(const std::string& owner, const std::string& key);

  // Gives everything back, as destroying the session does. Calls that wait for an answer are told
  // that it is over. A concurrent Close waits for the first.
  void Close();

  // What the daemon said first.
  const v1::SessionOpened& opened() const;
  // Why the session ended; OK while it lives.
  absl::Status end_status() const;

 private:
  explicit Session(std::unique_ptr<SessionDriver> driver);
  std::unique_ptr<SessionDriver> driver_;
};

}  // namespace holdfast::client
