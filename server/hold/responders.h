// SPDX-License-Identifier: Apache-2.0
//
// What an API implements to serve holds: the encoding of each response, and news of its client.
//
// All methods are called on the thread of the call's loop. A *last* method ends the response. No
// method is called after it, or after `on_gone`.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "absl/status/status.h"
#include "server/hold/handle.h"
#include "server/hold/validity.h"
#include "server/net/local_process.h"
#include "src/engine/api/commands.h"

namespace holdfast::server {

// For people: what EndLost and EndUnrenewed mean.
std::string DescribeLoss(LossReason reason);
inline constexpr char kUnrenewedText[] =
    "the daemon has stopped renewing the lock; its last validity still applies";

class HoldResponder {
 public:
  virtual ~HoldResponder() = default;

  // Null unless the connection is direct for this claim.
  virtual std::shared_ptr<const LocalProcess> FindProcess(const ProcessClaim& claim) = 0;
  // `on_gone` runs on the call's loop if the client leaves before a last method.
  virtual void WhenGone(std::function<void()> on_gone) = 0;
  // It can be true before `on_gone` runs.
  virtual bool HasHungUp() const = 0;

  // Last, in place of a grant.
  virtual void Fail(const absl::Status& error) = 0;
  virtual void Refuse(const engine::NotAcquired& refusal) = 0;

  virtual void Grant(const engine::Grant& grant, const LockHandle& handle, bool direct) = 0;
  // May be dropped if the client does not keep up.
  virtual void Extend(const Validity& validity) = 0;
  virtual void Drain(absl::Duration limit) = 0;

  // Last, after a grant.
  virtual void EndLost(LossReason reason) = 0;
  virtual void EndReleased() = 0;
  // The daemon has stopped renewing the lock. Its last validity still applies.
  virtual void EndUnrenewed(const absl::Status& why) = 0;
};

class ReleaseResponder {
 public:
  virtual ~ReleaseResponder() = default;

  // As in HoldResponder.
  virtual void WhenGone(std::function<void()> on_gone) = 0;
  // Last.
  virtual void Finish(const absl::Status& status) = 0;
};

}  // namespace holdfast::server
