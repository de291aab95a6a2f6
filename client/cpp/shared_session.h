// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <stop_token>
#include <string>
#include <vector>

#include "client/lib/session.h"

namespace holdfast::client {

// One successful acquire: a count on each of its holds.
struct Claim {
  std::vector<v1::Grant> grants;
  std::stop_source stop;
  std::once_flag ended;  // by the first loss or by the release
  absl::Status loss;     // may be read once stop has been requested
};

// A Session that many locks use. It routes losses to their claims, and closes when its last user
// lets go. Thread-safe.
class SharedSession {
 public:
  // `on_retired` can run on any thread, and must not destroy this object.
  explicit SharedSession(std::function<void()> on_retired);
  ~SharedSession() { Close(); }

  absl::Status Open(std::shared_ptr<grpc::Channel> channel, SessionOptions options);
  void Close();
  // Whether new acquires need another session.
  bool retired() const { return retired_; }

  absl::StatusOr<std::shared_ptr<Claim>> Acquire(const v1::AcquireAllRequest& request,
                                                 const std::stop_token& stop);
  // These three require a claim that has not been released.
  absl::Status Check(Claim& claim);
  absl::Status Feed(Claim& claim);
  absl::Status Release(Claim& claim);

 private:
  void OnEvent(const SessionEvent& event);
  void Retire();
  Loss LossOf(const std::string& hold_id);
  absl::Status ReleaseHold(Claim& claim, const v1::Grant& grant);
  // Returns whether it was the hold's last claim.
  bool Detach(const Claim& claim, const std::string& hold_id);

  const std::function<void()> on_retired_;
  std::unique_ptr<Session> session_;
  std::atomic<bool> retired_ = false;
  std::atomic<bool> closed_ = false;
  std::once_flag close_once_;

  std::mutex mutex_;
  std::multimap<std::string, std::shared_ptr<Claim>> claims_;  // by hold id
};

}  // namespace holdfast::client
