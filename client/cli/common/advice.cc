// SPDX-License-Identifier: Apache-2.0
#include "client/cli/common/advice.h"

#include <algorithm>
#include <array>
#include <iterator>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "client/cli/common/quote.h"
#include "src/base/edit_distance.h"

namespace holdfast::cli {
namespace {

constexpr size_t kLongestWord = 64;  // what is longer was meant to be none of ours

bool LooksLikeOption(absl::string_view word) { return word.size() > 1 && word.front() == '-'; }

// One wrong letter, two in a long word, or two neighbours swapped.
bool IsTypoOf(absl::string_view typed, absl::string_view word) {
  const size_t letters = absl::StripPrefix(word, "--").size();
  const size_t distance = EditDistance(absl::AsciiStrToLower(typed), word);
  const size_t allowed = letters <= 3 ? 0 : letters <= 6 ? 1 : 2;
  return distance <= allowed || (distance == 2 && std::ranges::is_permutation(typed, word));
}

// What the users of other tools type.
using Habit = std::pair<absl::string_view, absl::string_view>;
constexpr std::array<Habit, 5> kCommandHabits = {
    {{"lock", "Use `holdfast run KEY -- COMMAND`, or `holdfast hold` across several commands."},
     {"unlock", "Use `holdfast release` for your own lock, or `holdfast force-release KEY`."},
     {"list", "Did you mean ls?"},
     {"status", "Use `holdfast inspect KEY` for a lock, or `holdfast doctor` for the daemon."},
     {"version", "Did you mean --version?"}}};
constexpr std::array<Habit, 6> kFlockHabits = {{{"-n", "--wait=0"},
                                                {"-w", "--wait=DURATION"},
                                                {"-s", "--shared"},
                                                {"-E", "--conflict-exit-code=N"},
                                                {"-c", "-- sh -c 'COMMAND'"},
                                                {"--timeout", "--wait=DURATION"}}};

std::string UnknownOption(const std::string& command, absl::Span<const std::string> options,
                          absl::string_view word) {
  const absl::string_view name = word.substr(0, word.find('='));  // the value may be a secret
  const std::string unknown = absl::StrCat(Quote(name), " is not an option of ", command, ".");
  const auto* const habit = std::ranges::find(kFlockHabits, name, &Habit::first);
  if (command == "run" && habit != kFlockHabits.end()) {
    return absl::StrCat(unknown, " For flock's ", name, ", use ", habit->second);
  }
  const std::string nearest = NearestWord(
      absl::StartsWith(name, "--") ? std::string(name) : absl::StrCat("-", name), options);
  return nearest.empty() ? unknown : absl::StrCat(unknown, " Did you mean ", nearest, "?");
}

}  // namespace

std::string NearestWord(absl::string_view typed, absl::Span<const std::string> words) {
  if (typed.size() > kLongestWord) return "";
  std::vector<std::string> near;
  std::ranges::copy_if(words, std::back_inserter(near),
                       [&](const std::string& word) { return IsTypoOf(typed, word); });
  return near.size() == 1 ? near.front() : "";
}

std::string FirstWord(absl::Span<const std::string> arguments,
                      absl::Span<const std::string> with_value) {
  for (size_t i = 0; i < arguments.size(); ++i) {
    if (std::find(with_value.begin(), with_value.end(), arguments[i]) != with_value.end()) {
      ++i;
    } else if (!LooksLikeOption(arguments[i])) {
      return arguments[i];
    }
  }
  return "";
}

std::string UnknownCommand(absl::string_view typed, absl::Span<const std::string> commands) {
  const auto* const habit = std::ranges::find(kCommandHabits, typed, &Habit::first);
  if (habit != kCommandHabits.end()) {
    return absl::StrCat(Quote(typed), " is not a command. ", habit->second);
  }
  const std::string nearest = NearestWord(typed, commands);
  return absl::StrCat(Quote(typed), " is not a command.",
                      nearest.empty() ? "" : absl::StrCat(" Did you mean ", nearest, "?"));
}

std::string WhatToType(const std::string& command, absl::Span<const std::string> options,
                       absl::Span<const std::string> arguments,
                       absl::Span<const std::string> unexpected, bool marked) {
  const auto dashed = std::find_if(unexpected.begin(), unexpected.end(), LooksLikeOption);
  if (command == "run" && !marked && (dashed != unexpected.begin() || unexpected.empty())) {
    // Otherwise some of the command's arguments were taken for options of run.
    const auto* const first =
        unexpected.empty() ? arguments.end() : std::ranges::find(arguments, unexpected.front());
    const bool is_plain = std::equal(first, arguments.end(), unexpected.begin(), unexpected.end());
    std::string line = "holdfast run KEY --";
    if (is_plain) {
      for (const std::string& word : unexpected) absl::StrAppend(&line, " ", Quote(word));
    }
    if (!is_plain || unexpected.empty()) absl::StrAppend(&line, " COMMAND...");
    return absl::StrCat("Put -- before the command: ", line);
  }
  if (dashed == unexpected.end() || command.empty()) return "";
  const std::string unknown = UnknownOption(command, options, *dashed);
  const bool may_be_name = command != "run" && !marked && !absl::StartsWith(*dashed, "--") &&
                           !absl::EndsWith(unknown, "?");
  if (!may_be_name) return unknown;
  return absl::StrCat(unknown, " If it is a name, put -- before it: holdfast ", command, " -- ",
                      Quote(*dashed));
}

std::string WhereToFindTheHold(const std::string& command) {
  return absl::StrCat("`holdfast acquire` printed the complete command.",
                      command == "release"
                          ? " After `holdfast hold`, set --state-file. To release another client's "
                            "lock, use `holdfast force-release KEY`."
                          : "");
}

std::string HowToReach(client::TransportFailure failure, bool tls, bool has_certificate) {
  using enum client::TransportFailure;
  switch (failure) {
    case kServerWithoutTls:
      return "The daemon does not use TLS. Retry without --tls-ca (or HOLDFAST_TLS_CA).";
    case kUntrustedCertificate:
      return "The daemon's certificate has expired, or is not signed by a CA in --tls-ca.";
    case kWrongServerName:
      return "If this is the right daemon, set --tls-server-name to the name in its certificate.";
    case kNotPermitted:
      return "This user may not open the daemon's socket. Add the user to the socket's group, and "
             "log in again.";
    case kNoResponse:
      return "holdfastd or its store may be stopped or overloaded, or the network may be dropping "
             "packets. See the daemon's log, and check --address (or HOLDFAST_ADDRESS).";
    case kHttpServer:
      return "This is an HTTP port, such as the console's (--admin) or the HTTP API's (--http). "
             "Use the daemon's --listen address, by default port 7420.";
    case kOtherProtocol:
      return "Another kind of server listens there, perhaps the store. Use the daemon's --listen "
             "address, by default port 7420.";
    case kClosedAtConnect:
      if (!tls) return "If the daemon uses TLS, set --tls-ca=FILE to the CA of its certificate.";
      if (has_certificate) return "The daemon may not trust the CA of --tls-cert.";
      return "If the daemon requires a client certificate, set --tls-cert=FILE and --tls-key=FILE.";
    case kNoListener:
    case kOther:
      break;
  }
  return "Is holdfastd running? Start it with `holdfastd`, or set another address with --address "
         "or HOLDFAST_ADDRESS.";
}

std::string LossWords(v1::LossReason reason) {
  switch (reason) {
    case v1::LOSS_REASON_LEASE_EXPIRED:
      return "its lease expired before it could be renewed";
    case v1::LOSS_REASON_MAX_HOLD:
      return "it reached its max hold";
    case v1::LOSS_REASON_FORCED:
      return "an operator force-released it";
    case v1::LOSS_REASON_STORE_LOST_IT:
      return "the store no longer has it: the store was flushed or restarted, or the key was "
             "evicted, deleted or force-released at another daemon, or the store's clock has "
             "jumped";
    case v1::LOSS_REASON_TAKEN_OVER:
      return "its session was resumed on another stream";
    case v1::LOSS_REASON_FEED_MISSED:
      return "it missed a progress heartbeat";
    case v1::LOSS_REASON_SESSION_CLOSED:
      return "its session was closed or timed out";
    case v1::LOSS_REASON_DRAINED:
      return "the daemon shut down";
    case v1::LOSS_REASON_OTHER_STORE:
      return "its session was resumed at a daemon on another store; all daemons at this address "
             "must share one";
    default:
      return "unknown reason";
  }
}

std::string WhyLost(client::Session& session, const std::string& hold_id) {
  const std::optional<client::Loss> loss = session.LossOf(hold_id);
  if (loss.has_value() && loss->told && loss->message.empty()) return LossWords(loss->reason);
  if (loss.has_value() ? loss->at_max_hold : session.EndsAtMaxHold(hold_id)) {
    return loss.has_value() ? LossWords(v1::LOSS_REASON_MAX_HOLD)
                            : "its --max-hold is about to end";
  }
  if (loss.has_value() && !loss->message.empty()) return loss->message;
  if (session.IsMoving()) return "no daemon responds";
  return loss.has_value() ? "it expired and was not renewed"
                          : "the daemon has not renewed it in time; see the daemon's log";
}

}  // namespace holdfast::cli
