// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <atomic>
#include <condition_variable>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <stop_token>
#include <string>
#include <vector>

#include "client/cpp/background_releases.h"
#include "client/cpp/claim.h"
#include "client/cpp/loss_notifier.h"
#include "client/cpp/max_hold_warnings.h"
#include "client/lib/fork_guard.h"
#include "client/lib/session.h"

namespace holdfast::client {

// A Session that many locks use. It routes losses to their claims, and closes when its last user
// lets go. Thread-safe.
class SharedSession {
 public:
  // `on_retired` can run on any thread, and must not destroy this object.
  SharedSession(std::shared_ptr<BackgroundReleases> releases,
                std::shared_ptr<MaxHoldWarnings> warnings, std::function<void()> on_retired);
  ~SharedSession() { Close(); }

  absl::Status Open(std::shared_ptr<grpc::Channel> channel, SessionOptions options);
  // Ends all claims as lost and refuses new ones, without waiting for the daemon. The caller must
  // stop the calls of Acquire.
  void Revoke();
  // Revokes the claims and releases their keys. Those of scoped claims stay locked, and the session
  // open, until each is released.
  void Close();
  // Spares a remote daemon the wait for the TTL, unless another thread may still work under a lock.
  void CloseAtExit();
  // Whether new acquires need another session.
  bool retired() const { return retired_; }
  void Retire();
  // See Session::Address.
  std::string Address() { return session_->Address(); }

  // `new_owner`: see AcquireRequest.new_owner.
  absl::StatusOr<std::shared_ptr<Claim>> Acquire(const v1::AcquireAllRequest& request, bool scoped,
                                                 bool new_owner, const std::stop_token& stop);
  // Whether the owner gave up an acquire of the key, which may yet be granted.
  bool HasAbandoned(const std::string& owner, const std::string& key);
  // A new claim on shares of this session, without a request. Null if one has been released.
  std::shared_ptr<Claim> Reenter(std::vector<std::shared_ptr<Share>> shares, bool scoped);

  // These require a claim that has not been released.
  absl::Status Check(Claim& claim);
  bool IsExpired(const Claim& claim);
  absl::Status Feed(Claim& claim);
  absl::Status Release(Claim& claim);
  void Undo(Claim& claim);  // the release of a claim that the application never received

 private:
  enum class ReleaseMode {
    kAwaited,  // unless the client releases in the background
    kPosted,
    kUndo,  // posted, of a claim that the application never received
  };

  absl::StatusOr<std::shared_ptr<Claim>> RequestClaim(const v1::AcquireAllRequest& request,
                                                      bool scoped, bool new_owner,
                                                      const std::stop_token& stop);
  void Register(const std::shared_ptr<Claim>& claim);  // with mutex_ held
  absl::Status ReleaseShares(Claim& claim, ReleaseMode mode);
  absl::Status ReleaseShare(const v1::Grant& grant, bool last_of_hold, ReleaseMode mode);
  void CloseIfUnused();
  void OnEvent(const SessionEvent& event);
  void WarnOfMaxHold(const SessionEvent& event);
  Loss LossOf(const std::string& hold_id);

  const GrpcUse grpc_use_;
  const std::shared_ptr<BackgroundReleases> releases_;
  const std::shared_ptr<MaxHoldWarnings> warnings_;
  const std::function<void()> on_retired_;
  const std::shared_ptr<LossNotifier> notifier_ = std::make_shared<LossNotifier>();
  std::atomic<bool> retired_ = false;
  std::atomic<bool> closed_ = false;
  std::once_flag session_closed_;

  std::mutex mutex_;
  std::condition_variable acquires_ended_;  // awaited by Revoke
  // Guarded by mutex_.
  std::multimap<std::string, std::shared_ptr<Claim>> claims_;  // by hold id
  int acquires_ = 0;                                           // in progress
  int scoped_claims_ = 0;
  bool close_began_ = false;
  bool waits_for_scoped_ = false;  // Close has done everything else

  std::unique_ptr<Session> session_;  // last, because its threads use the other members
};

}  // namespace holdfast::client
