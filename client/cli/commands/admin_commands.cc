// SPDX-License-Identifier: Apache-2.0
//
// check-token, and what an operator does: sessions, close-session, force-release, drain.
#include <nlohmann/json.hpp>

#include "absl/strings/str_cat.h"
#include "client/cli/commands/commands.h"
#include "client/cli/common/client_text.h"
#include "client/cli/common/connection.h"
#include "client/cli/common/exit_codes.h"
#include "client/cli/common/key_text.h"
#include "client/cli/common/quote.h"
#include "client/cli/common/report.h"
#include "client/lib/client.h"
#include "client/lib/convert.h"
#include "src/base/durations.h"
#include "src/base/status.h"

namespace holdfast::cli {
namespace {

using client::FromMessage;
using nlohmann::json;

int64_t WholeMillis(const google::protobuf::Duration& duration) {
  return absl::ToInt64Milliseconds(FromMessage(duration));
}

std::string Text(const google::protobuf::Duration& duration) {
  return DurationText(absl::Ceil(FromMessage(duration), absl::Milliseconds(1)));
}

std::string Times(uint32_t n, absl::string_view one) {
  return absl::StrCat(n, " ", one, n == 1 ? "" : "s");
}

json KeysJson(const google::protobuf::RepeatedPtrField<v1::SessionKey>& keys) {
  json list = json::array();
  for (const v1::SessionKey& key : keys)
    list.push_back({{"namespace", key.namespace_()}, {"key", key.key()}});
  return list;
}

json SessionJson(const v1::SessionInfo& session) {
  json object = {{"session_id", session.session_id()},
                 {"client_name", session.client_name()},
                 {"principal", session.principal()},
                 {"credential", session.credential()},
                 {"peer", session.peer()},
                 {"age_ms", WholeMillis(session.age())},
                 {"since_last_ping_ms", WholeMillis(session.since_last_ping())},
                 {"ttl_ms", WholeMillis(session.ttl())},
                 {"holds", session.holds()},
                 {"waiting", session.waiting()},
                 {"connected", session.connected()},
                 {"closing", session.closing()},
                 {"held_keys", KeysJson(session.held_keys())},
                 {"awaited_keys", KeysJson(session.awaited_keys())}};
  if (session.has_client()) object["client"] = ToJson(session.client());
  return object;
}

std::string TextOf(const v1::SessionInfo& session) {
  std::string text = absl::StrCat(
      session.session_id(), "  ", DescribeProcess(session), ", identity ", session.principal(),
      ", from ", session.peer(), ", open for ", Text(session.age()), ", ",
      Times(session.holds(), "hold"), ", ", session.waiting(), " waiting");
  if (!session.connected()) {
    absl::StrAppend(&text, ", disconnected, last ping ", Text(session.since_last_ping()),
                    " ago, TTL ", Text(session.ttl()));
  }
  if (session.closing()) absl::StrAppend(&text, ", closing");
  const std::string keys = DescribeKeys(session);
  return absl::StrCat(text, keys.empty() ? "" : "; ", keys, "\n");
}

// Nobody holds it, and it was not to be freed at once: its last holder's --at-least is not over.
bool IsKeptBack(const v1::ForceReleaseResponse& answer) {
  return answer.ended() == 0 && answer.holders().empty() &&
         FromMessage(answer.free_within()) > absl::ZeroDuration();
}

// What became of the holders, and what to do next.
std::string TextOf(const ForceReleaseOptions& options, const v1::ForceReleaseResponse& answer) {
  const std::string& key = options.key;
  std::string text;
  for (const v1::Holder& holder : answer.holders()) {
    absl::StrAppend(&text, "  ", Describe(holder), "\n");
  }
  if (answer.overlap_possible()) {
    return absl::StrCat(key, " was force-released:\n", text,
                        "The former holder may still be working. Resources that check fencing "
                        "tokens reject it once the next holder has written.\n");
  }
  if (answer.ended() == 0 && !text.empty()) {
    return absl::StrCat(
        key, " is held by another program, which Holdfast cannot notify:\n", text,
        "Stop that program, or use --immediate to free the key while it may still be working.\n");
  }
  if (IsKeptBack(answer)) {
    return absl::StrCat(
        key, " has no holder, but stays locked for another ", Text(answer.free_within()),
        ", by a minimum hold, a release delay or a reservation for the next waiter.\n"
        "Use --immediate to free it now. That also ends any lock that was granted meanwhile.\n");
  }
  if (answer.ended() == 0) {
    const bool frees = options.immediate && options.hold_id.empty();
    return absl::StrCat(key, " has no matching holder",
                        frees ? "; any minimum hold or release delay has been ended\n" : "\n");
  }
  absl::StrAppend(&text, "The key will be free once the holder stops");
  if (answer.has_free_within()) {
    absl::StrAppend(&text, ", or in ", Text(answer.free_within()), " at the latest");
  }
  return absl::StrCat(key, " is being force-released:\n", text, ".\n");
}

}  // namespace

int Execute(const GlobalOptions& global, const CheckTokenOptions& options) {
  const Report report(global);
  v1::CheckTokenRequest request;
  request.set_namespace_(global.ns);
  request.set_key(options.key);
  request.set_fencing_token(options.token);
  const auto answer = CallAny(global, &v1::LockService::Stub::CheckToken, request);
  if (!answer.ok()) return report.Failure(answer.status());
  std::string text = absl::StrCat(options.key, "  token ", options.token, " is current\n");
  if (!answer->current()) {
    text = answer->current_token() == 0 ? absl::StrCat(options.key, "  token ", options.token,
                                                       " is not current; the key is not held\n")
                                        : absl::StrCat(options.key, "  token ", options.token,
                                                       " is not current; the current token is ",
                                                       answer->current_token(), "\n");
  }
  report.Answer({{"key", options.key},
                 {"current", answer->current()},
                 {"current_token", answer->current_token()}},
                text);
  return answer->current() ? kExitOk : kExitLost;
}

int Execute(const GlobalOptions& global, const SessionsOptions& /*options*/) {
  const Report report(global);
  const auto channel = Connect(global);
  if (!channel.ok()) return report.Failure(channel.status());
  const absl::Status status =
      client::Client(*channel).ListSessions([&](const v1::SessionInfo& session) {
        report.Answer(SessionJson(session), TextOf(session));
      });
  return status.ok() ? kExitOk : report.Failure(status);
}

int Execute(const GlobalOptions& global, const CloseSessionOptions& options) {
  const Report report(global);
  const auto channel = Connect(global);
  if (!channel.ok()) return report.Failure(channel.status());
  v1::CloseSessionRequest request;
  request.set_session_id(options.session_id);
  request.set_note(options.note);
  const auto answer = client::Client(*channel).CloseSession(request);
  if (!answer.ok()) return report.Failure(answer.status());
  std::string text = absl::StrCat("closed ", options.session_id);
  if (answer->ended() > 0) {
    absl::StrAppend(&text, "; its ", Times(answer->ended(), "hold"),
                    " will end once the client stops, or in ", Text(answer->free_within()),
                    " at the latest");
  }
  report.Answer({{"closed", true},
                 {"session_id", options.session_id},
                 {"ended", answer->ended()},
                 {"free_within_ms", WholeMillis(answer->free_within())}},
                absl::StrCat(text, "\n"));
  return kExitOk;
}

int Execute(const GlobalOptions& global, const DrainOptions& options) {
  const Report report(global);
  // Each repetition would shut down another daemon.
  if (const auto dialer = DialerOptions(global); dialer.ok() && dialer->addresses.size() > 1) {
    return report.Failure(Fail(Reason::kInvalidField, "address",
                               "drain needs the address of one daemon, not a list"));
  }
  const auto channel = Connect(global);
  if (!channel.ok()) return report.Failure(channel.status());
  v1::DrainRequest request;
  request.set_note(options.note);
  if (options.limit.has_value()) *request.mutable_limit() = client::ToMessage(*options.limit);
  const absl::Status status = client::Client(*channel).Drain(request);
  if (!status.ok()) return report.Failure(status);
  report.Answer({{"draining", true}},
                "The daemon is draining. It accepts no new work, and exits when its sessions hold "
                "no locks.\n");
  return kExitOk;
}

int Execute(const GlobalOptions& global, const ForceReleaseOptions& options) {
  const Report report(global);
  // A repeat could end the next holder's lock.
  const auto channel = ConnectToServing(global);
  if (!channel.ok()) return report.Failure(channel.status());
  v1::ForceReleaseRequest request;
  request.set_namespace_(global.ns);
  request.set_key(options.key);
  request.set_hold_id(options.hold_id);
  request.set_immediate(options.immediate);
  request.set_note(options.note);
  const auto answer = client::Client(*channel).ForceRelease(request);
  if (!answer.ok()) return report.Failure(answer.status());
  json object = {{"key", options.key},
                 {"ended", answer->ended()},
                 {"overlap_possible", answer->overlap_possible()},
                 {"holders", json::array()}};
  if (answer->has_free_within()) object["free_within_ms"] = WholeMillis(answer->free_within());
  for (const v1::Holder& holder : answer->holders()) object["holders"].push_back(ToJson(holder));
  report.Answer(object, TextOf(options, *answer));
  const bool stays = answer->ended() == 0 && answer->holders_size() > 0;
  return stays || IsKeptBack(*answer) ? kExitConflict : kExitOk;
}

}  // namespace holdfast::cli
