// SPDX-License-Identifier: Apache-2.0
#include "src/engine/api/validate.h"

#include "absl/container/flat_hash_map.h"
#include "absl/strings/str_cat.h"
#include "src/base/durations.h"
#include "src/base/lock_modes.h"
#include "src/base/status.h"

namespace holdfast::engine {
namespace {

// The first failure, or OK.
absl::Status FirstOf(std::initializer_list<absl::Status> checks) {
  for (const absl::Status& check : checks) {
    if (!check.ok()) return check;
  }
  return absl::OkStatus();
}

absl::Status CheckRange(absl::Duration value, absl::string_view field, absl::Duration min,
                        absl::Duration max) {
  if (value >= min && value <= max) return absl::OkStatus();
  return Fail(Reason::kInvalidField, field,
              absl::StrCat(field, " must be from ", DurationText(min), " to ", DurationText(max)));
}

// 0 stands for "none".
absl::Status CheckZeroOrRange(absl::Duration value, absl::string_view field, absl::Duration min,
                              absl::Duration max) {
  if (value == absl::ZeroDuration() || (value >= min && value <= max)) return absl::OkStatus();
  return Fail(Reason::kInvalidField, field,
              absl::StrCat(field, " must be 0 (none) or from ", DurationText(min), " to ",
                           DurationText(max)));
}

absl::Status CheckLease(const std::optional<absl::Duration>& lease, const EngineOptions& options) {
  if (!lease.has_value()) return absl::OkStatus();
  absl::Status valid = CheckRange(*lease, "lease", limits::kMinLease, options.max_lease);
  if (valid.ok() || *lease < limits::kMinLease) return valid;
  return Fail(Reason::kInvalidField, "lease",
              absl::StrCat(valid.message(), ", the daemon's --max-lease"));
}

absl::Status CheckName(const KeyName& name) {
  absl::Status valid = CheckNamespace(name.ns);
  return valid.ok() ? CheckKey(name.key) : valid;
}

absl::Status CheckRequiredId(absl::string_view id, absl::string_view field, size_t max_bytes) {
  if (id.empty()) return Fail(Reason::kInvalidField, field, absl::StrCat(field, " must be set"));
  return CheckId(id, field, max_bytes);
}

absl::Status CheckClaim(const KeyName& name, absl::string_view owner, absl::string_view hold_id,
                        absl::string_view command_id) {
  return FirstOf(
      {CheckName(name), CheckOwner(owner), ValidateHoldId(hold_id), ValidateCommandId(command_id)});
}

absl::Status CheckCommandId(const Acquire& command, bool on_stream) {
  const bool stands_for_owner = command.owner.empty() && !on_stream;
  if (stands_for_owner && !command.command_id.empty() &&
      command.command_id.size() < limits::kMinBareCommandIdBytes) {
    return Fail(Reason::kInvalidField, "command_id",
                absl::StrCat("command_id must have at least ", limits::kMinBareCommandIdBytes,
                             " bytes in a call without an owner, because any client that guesses "
                             "it gets the same hold; use a UUID"));
  }
  return ValidateCommandId(command.command_id);
}

std::string LimitedModes() {
  std::string names;
  for (const LockMode& rules : kLockModes) {
    if (rules.limited) absl::StrAppend(&names, names.empty() ? "" : " or ", rules.name);
  }
  return names;
}

absl::Status CheckMode(Mode mode, uint32_t limit) {
  if (!RulesOf(mode).limited) {
    if (limit == 0) return absl::OkStatus();
    return Fail(Reason::kInvalidField, "limit",
                absl::StrCat("limit must be 0 unless mode is ", LimitedModes()));
  }
  if (limit >= 1 && limit <= limits::kMaxPermitLimit) return absl::OkStatus();
  return Fail(Reason::kInvalidField, "limit",
              absl::StrCat("limit must be from 1 to ", limits::kMaxPermitLimit, " if mode is ",
                           RulesOf(mode).name));
}

absl::Status CheckFeed(const Acquire& command) {
  if (command.feed != absl::ZeroDuration() && command.session_id.empty()) {
    return Fail(Reason::kInvalidField, "feed",
                "feed must be 0 for a sessionless lock; progress heartbeats require a session");
  }
  return CheckZeroOrRange(command.feed, "feed", limits::kMinFeed, limits::kMaxFeed);
}

absl::Status CheckMinHold(const Acquire& command) {
  const absl::Duration max = command.max_hold.value_or(absl::ZeroDuration());
  if (max > absl::ZeroDuration() && command.min_hold > max) {
    return Fail(Reason::kInvalidField, "min_hold", "min_hold must not be longer than max_hold");
  }
  return CheckRange(command.min_hold, "min_hold", absl::ZeroDuration(), limits::kMaxMinHold);
}

// An unset time is valid.
absl::Status CheckTimes(const Acquire& command, const EngineOptions& options) {
  constexpr absl::Duration kUnset = absl::ZeroDuration();
  absl::Status valid = CheckLease(command.lease, options);
  if (valid.ok() && command.waited_before != kUnset) {
    valid = CheckRange(command.waited_before, "waited_before", kUnset, limits::kMaxWait);
  }
  if (valid.ok() && command.wait != kUnset) {
    valid = CheckRange(command.wait, "wait", kUnset, limits::kMaxWait);
  }
  if (valid.ok() && command.max_hold.has_value()) {
    valid = CheckZeroOrRange(*command.max_hold, "max_hold", limits::kMinLease, limits::kMaxMaxHold);
  }
  if (valid.ok() && command.min_hold != kUnset) valid = CheckMinHold(command);
  if (valid.ok() && command.feed != kUnset) valid = CheckFeed(command);
  return valid;
}

// A reclaim writes these values into the store.
absl::Status CheckRestorable(const KnownHold& hold) {
  if (hold.count > limits::kMaxHoldCount) {
    return Fail(Reason::kInvalidField, "resume.holds.count",
                absl::StrCat("resume.holds.count must be at most ", limits::kMaxHoldCount));
  }
  if (!hold.valid.has_value()) return absl::OkStatus();
  // Resumes limits the minimum hold instead, because an error would cost the session.
  const auto& [mode, limit, min_hold, note] = hold.terms();
  return FirstOf(
      {CheckMode(mode, limit), CheckText(note, "resume.holds.valid.note", limits::kMaxNoteBytes)});
}

}  // namespace

absl::Status Validate(const OpenSession& command, const EngineOptions& options) {
  if (command.resume && !command.resumable()) {
    return Fail(Reason::kInvalidField, "reconnect_grace",
                "reconnect_grace must be set in a resume, as in the original session");
  }
  if (command.detachable && command.reconnect_grace != absl::ZeroDuration()) {
    return Fail(Reason::kInvalidField, "features",
                "features must not include \"detach\" or \"resume\" in a new session with a "
                "reconnect_grace");
  }
  if (command.known.size() > limits::kMaxHoldsToResume) {
    return Fail(
        Reason::kInvalidField, "resume.holds",
        absl::StrCat("resume.holds must have a length of at most ", limits::kMaxHoldsToResume));
  }
  for (const KnownHold& hold : command.known) {
    absl::Status valid = CheckClaim(hold.name, hold.owner, hold.hold_id, "");
    if (valid.ok()) valid = CheckRestorable(hold);
    if (!valid.ok()) return valid;
  }
  // The session may have been opened under a greater --max-lease.
  std::optional<absl::Duration> lease = command.lease;
  if (command.resume && lease > options.max_lease) lease = options.max_lease;
  absl::Status ttl = absl::OkStatus();
  if (command.ttl.has_value()) {
    ttl = CheckZeroOrRange(*command.ttl, "ttl", limits::kMinTtl, limits::kMaxTtl);
  }
  return FirstOf({CheckText(command.client_name, "client_name", limits::kMaxClientNameBytes), ttl,
                  CheckZeroOrRange(command.reconnect_grace, "reconnect_grace", limits::kMinTtl,
                                   limits::kMaxReconnectGrace),
                  CheckLease(lease, options)});
}

absl::Status Validate(const Acquire& command, bool on_stream, const EngineOptions& options) {
  absl::Status valid = CheckName(command.name);
  if (valid.ok() && !command.owner.empty()) valid = CheckOwner(command.owner);
  // On a stream, the engine has filled in the stream's own session id.
  if (valid.ok() && !on_stream) {
    valid = CheckId(command.session_id, "session_id", limits::kMaxSessionIdBytes);
  }
  if (valid.ok()) valid = CheckTimes(command, options);
  const auto& [mode, limit, min_hold, note] = command.terms();  // CheckTimes has min_hold
  if (valid.ok()) valid = CheckText(note, "note", limits::kMaxNoteBytes);
  if (valid.ok()) {
    valid = CheckText(command.traceparent, "traceparent", limits::kMaxTraceparentBytes);
  }
  if (valid.ok()) valid = CheckCommandId(command, on_stream);
  return valid.ok() ? CheckMode(mode, limit) : valid;
}

absl::Status Validate(const AcquireAll& command, bool on_stream, const EngineOptions& options) {
  if (command.keys.empty() || command.keys.size() > limits::kMaxKeysPerAcquireAll) {
    return Fail(Reason::kInvalidField, "keys",
                absl::StrCat("keys must have a length of 1 to ", limits::kMaxKeysPerAcquireAll));
  }
  absl::flat_hash_map<absl::string_view, size_t> seen;
  for (size_t i = 0; i < command.keys.size(); ++i) {
    const absl::Status valid = Validate(MemberCommand(command, i), on_stream, options);
    if (!valid.ok()) return OfKey(valid, i);
    const auto [first, is_new] = seen.try_emplace(command.keys[i].key, i);
    if (!is_new) {
      return Fail(Reason::kInvalidField, absl::StrCat("keys[", i, "].key"),
                  absl::StrCat("keys must be different, but keys[", first->second, "] and keys[", i,
                               "] are both '", command.keys[i].key, "'"));
    }
  }
  return absl::OkStatus();
}

absl::Status OfKey(const absl::Status& status, size_t asked) {
  const std::string field = FieldOf(status);
  if (field == "owner" && status.code() == absl::StatusCode::kFailedPrecondition) {
    return Fail(ReasonOf(status), field, absl::StrCat("keys[", asked, "]: ", status.message()));
  }
  if (field != "key" && field != "mode" && field != "limit") return status;
  const std::string of_key = absl::StrCat("keys[", asked, "].", field);
  return Fail(ReasonOf(status), of_key, absl::StrCat(of_key, ": ", status.message()));
}

absl::Status Validate(const Renew& command, const EngineOptions& options) {
  return FirstOf({CheckClaim(command.name, command.owner, command.hold_id, command.command_id),
                  CheckLease(command.lease, options)});
}

absl::Status Validate(const Release& command) {
  return CheckClaim(command.name, command.owner, command.hold_id, command.command_id);
}

absl::Status Validate(const Inspect& command) { return CheckName(command.name); }

absl::Status Validate(const List& command) {
  return FirstOf({CheckNamespace(command.ns), CheckPrefix(command.prefix)});
}

absl::Status Validate(const Watch& command) {
  if (command.exact && command.prefix.empty()) {
    return Fail(Reason::kInvalidField, "prefix", "prefix must name the key of an exact watch");
  }
  return FirstOf({CheckNamespace(command.ns), CheckPrefix(command.prefix)});
}

absl::Status Validate(const CloseSession& command) {
  return CheckRequiredId(command.session_id, "session_id", limits::kMaxSessionIdBytes);
}

absl::Status Validate(const ForceRelease& command) {
  return FirstOf(
      {CheckName(command.name), CheckId(command.hold_id, "hold_id", limits::kMaxHoldIdBytes)});
}

absl::Status ValidateCommandId(absl::string_view command_id) {
  return CheckId(command_id, "command_id", limits::kMaxCommandIdBytes);
}

absl::Status ValidateHoldId(absl::string_view hold_id) {
  return CheckRequiredId(hold_id, "hold_id", limits::kMaxHoldIdBytes);
}

}  // namespace holdfast::engine
