// SPDX-License-Identifier: Apache-2.0
#include "client/cpp/failures.h"

#include <iostream>
#include <thread>
#include <utility>

#include "absl/strings/cord.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/strip.h"
#include "client/lib/unary_calls.h"
#include "src/base/status.h"

namespace holdfast {
namespace {

constexpr char kBusyTag[] = "holdfast/busy";
constexpr char kLostTag[] = "holdfast/lost";
constexpr char kSelfWaitTag[] = "holdfast/self-wait";
constexpr char kModeConflictTag[] = "holdfast/mode-conflict";
constexpr char kDeadlock[] = "deadlock";

absl::Status Tagged(absl::Status status, absl::string_view tag, absl::string_view value = "") {
  status.SetPayload(tag, absl::Cord(value));
  return status;
}

std::string TagValue(const absl::Status& status, absl::string_view tag) {
  return std::string(status.GetPayload(tag).value_or(absl::Cord()));
}

}  // namespace

bool IsBusy(const absl::Status& status) { return status.GetPayload(kBusyTag).has_value(); }
bool IsSelfWait(const absl::Status& status) { return status.GetPayload(kSelfWaitTag).has_value(); }
bool IsLost(const absl::Status& status) { return status.GetPayload(kLostTag).has_value(); }
std::string LostReason(const absl::Status& status) { return TagValue(status, kLostTag); }

std::optional<std::chrono::milliseconds> RetryAfter(const absl::Status& status) {
  const std::optional<absl::Duration> after = RetryAfterOf(status);
  if (!after.has_value()) return std::nullopt;
  return absl::ToChronoMilliseconds(absl::Ceil(*after, absl::Milliseconds(1)));
}

absl::Status MakeBusyError(const std::string& key) {
  return client::BusyError(key, v1::NOT_ACQUIRED_REASON_BUSY);
}

absl::Status MakeLostError(const std::string& key, const std::string& reason) {
  return Tagged(absl::AbortedError(absl::StrCat("lock '", key, "' was lost: ", reason)), kLostTag,
                reason);
}

namespace client {

absl::Status BusyError(const std::string& key, v1::NotAcquiredReason reason,
                       const google::protobuf::RepeatedPtrField<v1::Holder>& holders) {
  const bool deadlock = reason == v1::NOT_ACQUIRED_REASON_DEADLOCK;
  std::string message = absl::StrCat("lock '", key, "' is busy");
  if (deadlock) {
    absl::StrAppend(&message, ", and waiting would deadlock");
  } else if (!holders.empty() && holders[0].has_client()) {
    const v1::ClientInfo& holder = holders[0].client();
    absl::StrAppend(&message, ", held by client '", holder.name(), "' on ", holder.host(),
                    holder.pid() == 0 ? "" : absl::StrCat(", pid ", holder.pid()), ", identity ",
                    holder.principal(), ", daemon ", holder.daemon_id());
  }
  return Tagged(absl::AlreadyExistsError(message), kBusyTag, deadlock ? kDeadlock : "");
}

absl::Status SelfWaitError(absl::string_view message) {
  return Tagged(absl::FailedPreconditionError(message), kSelfWaitTag);
}

absl::Status LostError(const std::string& key, const Loss& loss) {
  v1::LossReason reason = loss.at_max_hold ? v1::LOSS_REASON_MAX_HOLD : loss.reason;
  if (!v1::LossReason_IsValid(reason)) reason = v1::LOSS_REASON_UNSPECIFIED;
  const std::string name(absl::StripPrefix(v1::LossReason_Name(reason), "LOSS_REASON_"));
  std::string message = absl::StrCat("lock '", key, "' was lost: ", name);
  if (reason == v1::LOSS_REASON_MAX_HOLD) {
    message += " (it reached its max hold, 3 minutes by default; see LockOptions::max_hold)";
  } else if (reason == v1::LOSS_REASON_OTHER_STORE) {
    message +=
        " (its session was resumed at a daemon on another store; all of a client's daemons must "
        "share one)";
  } else if (!loss.message.empty()) {
    absl::StrAppend(&message, " (", loss.message, ")");
  }
  return Tagged(absl::AbortedError(message), kLostTag, name);
}

void Warn(const std::string& message) { std::cerr << absl::StrCat("holdfast: ", message, "\n"); }

void WarnInBackground(std::string message) { std::thread(Warn, std::move(message)).detach(); }

bool IsDeadlock(const absl::Status& status) { return TagValue(status, kBusyTag) == kDeadlock; }

bool RetiresSession(const absl::Status& status) {
  switch (ReasonOf(status)) {
    case Reason::kDraining:
    case Reason::kSessionNotFound:
    case Reason::kSessionExpired:
    case Reason::kSessionClosed:
    case Reason::kSlowReader:
    case Reason::kTakenOver:
      return true;
    case Reason::kUnspecified:  // from the transport
      return absl::IsUnavailable(status) || absl::IsDeadlineExceeded(status) ||
             absl::IsInternal(status) || absl::IsUnknown(status) || absl::IsCancelled(status);
    default:
      return false;
  }
}

std::string ModeConflictField(const absl::Status& status) {
  return TagValue(status, kModeConflictTag);
}

absl::Status PublicError(const absl::Status& status) {
  switch (ReasonOf(status)) {
    case Reason::kUpgradeRefused:
      return Tagged(SelfWaitError(status.message()), kModeConflictTag, FieldOf(status));
    case Reason::kModeMismatch:
      return Tagged(absl::InvalidArgumentError(status.message()), kModeConflictTag,
                    FieldOf(status));
    case Reason::kLimitMismatch:
      return absl::InvalidArgumentError(status.message());
    default:
      return RetiresSession(status) ? absl::UnavailableError(status.message()) : status;
  }
}

absl::Status WithAdvice(const Dialer& dialer, const absl::Status& status) {
  if (dialer.ever_connected() || !absl::IsUnavailable(status)) return status;
  return absl::UnavailableError(absl::StrCat(
      "no daemon at ", absl::StrJoin(dialer.options().addresses, ", "), " (", status.message(),
      "); start one with `holdfastd`, or set HOLDFAST_ADDRESS or ClientOptions::addresses"));
}

absl::Status PublicCallError(const Dialer& dialer, const absl::Status& status) {
  if (absl::IsCancelled(status)) return status;
  const std::string address = AddressOf(status);
  if (address.empty()) return WithAdvice(dialer, PublicError(status));
  return WithAdvice(
      dialer, absl::UnavailableError(absl::StrCat("daemon ", address, ": ", status.message())));
}

}  // namespace client
}  // namespace holdfast
