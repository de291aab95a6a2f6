// SPDX-License-Identifier: Apache-2.0
//
// Drives the C++ library's SessionMachine on simulated links, in place of client::SessionDriver.
//
// On request it also does what that machine never does by itself, by editing or delaying its
// messages: it behaves like a released version, repeats commands on one stream, and abandons
// resumes that then arrive late.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "client/lib/session_machine.h"
#include "tests/sim/client.h"

namespace holdfast::sim {

struct SessionStyle {
  enum class Kind {
    kDefault,     // it survives breaks
    kWithGrace,   // it has a reconnect grace
    kDetachable,  // it moves only on drain, and any break ends it
    kPlain,       // it never moves
  };
  Kind kind = Kind::kDefault;
  absl::Duration ttl = limits::kDefaultTtl;
  double direct = 0;  // the probability that a connection is direct
  // Like a release before 0.3.0: it describes its holds less fully, may half-close an attempt that
  // it abandons, and confirms a resume late.
  bool old_version = false;
  // After `detached`: the longest time until it dials, and whether it may crash or abandon a
  // resume.
  Nanos longest_restart = 0;
  bool fragile = false;
  // Like `holdfast run`, it releases its locks first, and waits for that while they would be valid.
  bool patient_close = false;
};

class SessionClient final : public Client {
 public:
  SessionClient(World* world, const Workload* workload, Fleet* fleet, Checker* checker,
                size_t number, const SessionStyle& style);

  absl::Duration TimeLeft(const Hold& hold) override;
  void Exit(bool noticed) override;

  // Breaks its stream, and lets it dial again after `away`. The daemon notices after `unnoticed`.
  void Move(Nanos away, Nanos unnoticed = 0);
  // The same, with a first attempt that it abandons and that reaches a daemon `late`.
  void MoveAfterAbandonedAttempt(Nanos late);
  // Breaks its stream, has its holds ended for this reason, and resumes.
  void MoveWhileRevoked(LossReason reason);
  // Its process is killed, and a new one starts.
  void Crash();
  // Closes its session with all its holds, and opens a new one when that is over.
  void Close(bool at_once = false);

  // Null or unset: no stream is open.
  Connection* connection();
  std::optional<size_t> address();
  // The id of its oldest request without a response.
  std::optional<uint64_t> oldest_request() const {
    if (!session_.has_value() || session_->pending.empty()) return std::nullopt;
    return session_->pending.begin()->first;
  }
  const SessionStyle& style() const { return style_; }
  // So far, for all its sessions.
  int64_t dials() const { return dials_; }
  int64_t opens() const { return opens_; }

 private:
  struct Stream {
    size_t address = 0;
    Daemon* daemon = nullptr;
    Connection* connection = nullptr;
    ServerStream* server = nullptr;
    bool opened = false;
    bool direct = false;
    Nanos opened_at = 0;
    std::vector<uint64_t> omitted = {};  // request ids that its resume did not repeat
  };
  // One machine and what belongs to it.
  struct Session {
    Session(client::SessionMachine::Options options, const client::Backoff::Random& random)
        : machine(std::move(options), random) {}

    client::SessionMachine machine;
    size_t first_address = 0;
    Nanos begun_at = 0;
    bool may_have_stray_holds = false;
    bool closing = false;
    const Daemon* last_daemon = nullptr;  // that sent the latest `opened`
    std::map<client::StreamId, Stream> streams;
    std::map<uint64_t, const client::SessionMachine::Pending*> pending;  // by the request's id
    std::set<std::string> notified;                                      // holds that got `lost`
    std::map<std::string, Nanos> missing_since;                          // from the store
    // By request id: the hold that the original of a repeated acquire got.
    std::map<uint64_t, std::string> repeated;
  };

  bool Prepare() override;
  void Send(const Request& request) override;
  void Cancel(uint64_t request_id) override;
  void AfterEvent() override;

  void OpenSession();
  Stream* Current();
  // `use` is dropped if the session has been replaced by the time of the call.
  template <typename Use>
  auto InSession(Use use);
  void TakeOutput();
  void Dial(client::StreamId id, size_t address);
  void Connect(client::StreamId id, Stream& stream, Daemon& daemon);
  // Starts the streams that wait for `dials_from_`.
  void DialNow();
  void Transmit(client::StreamId id, v1::SessionRequest message);
  void Drop(client::StreamId id);
  void OnMessage(client::StreamId id, v1::SessionResponse& message);
  void OnOpened(Stream& stream, const v1::SessionOpened& opened);
  void OnDetached(const Stream& stream);
  void OnEnd(client::StreamId id, const absl::Status& status);

  void CloseAfterReleases();
  void EditResume(Stream& stream, v1::SessionRequest& message);
  void AbandonAttempt(Stream& stream, const v1::SessionResume& resume, Nanos late);
  void RepeatLater(const v1::SessionCommand& command, const v1::SessionReply& reply);
  void AddRepeat(v1::SessionCommand command, v1::SessionRequest& message);
  void CheckLossesAreNotified();

  const SessionStyle style_;
  std::optional<Session> session_;
  uint64_t sessions_ = 0;
  size_t next_address_ = 0;
  Nanos tick_at_ = INT64_MAX;
  Nanos dials_from_ = 0;
  uint64_t last_repeat_id_ = uint64_t{1} << 40;  // far from the machine's own request ids
  std::optional<Nanos> abandon_next_;            // how late the next resume arrives
  int64_t dials_ = 0;
  int64_t opens_ = 0;
};

}  // namespace holdfast::sim
