// SPDX-License-Identifier: Apache-2.0
#include "client/cli/common/advice.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "client/cli/common/quote.h"
#include "src/base/edit_distance.h"

namespace holdfast::cli {
namespace {

constexpr size_t kLongestWord = 64;  // what is longer was meant to be none of ours

bool LooksLikeOption(absl::string_view word) { return word.size() > 1 && word.front() == '-'; }

}  // namespace

std::string NearestWord(absl::string_view typed, absl::Span<const std::string> words) {
  if (typed.empty() || typed.size() > kLongestWord) return "";
  const auto nearest =
      std::min_element(words.begin(), words.end(), [&](const auto& a, const auto& b) {
        return EditDistance(typed, a) < EditDistance(typed, b);
      });
  // Where as much is wrong as is right, nothing is near.
  if (nearest == words.end()) return "";
  return EditDistance(typed, *nearest) < std::max(typed.size(), nearest->size()) ? *nearest : "";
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
  const std::string nearest = NearestWord(typed, commands);
  return absl::StrCat(Quote(typed), " is not a command.",
                      nearest.empty() ? "" : absl::StrCat(" Did you mean ", nearest, "?"));
}

std::string WhatToType(const std::string& command, absl::Span<const std::string> unexpected,
                       bool marked) {
  const auto dashed = std::find_if(unexpected.begin(), unexpected.end(), LooksLikeOption);
  if (command == "run" && marked) {
    return dashed == unexpected.end() ? ""
                                      : absl::StrCat(Quote(*dashed), " is not an option of run.");
  }
  if (command == "run") {
    std::string line = "holdfast run KEY --";
    for (const std::string& word : unexpected) absl::StrAppend(&line, " ", Quote(word));
    if (unexpected.empty()) absl::StrAppend(&line, " COMMAND...");
    return absl::StrCat("Put -- before the command: ", line);
  }
  if (marked || dashed == unexpected.end()) return "";
  return absl::StrCat("If ", Quote(*dashed),
                      " is a name and not an option, put -- before it: holdfast ", command, " -- ",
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
    case kNoResponse:
      return "holdfastd or its store may be stopped or overloaded, or the network may be dropping "
             "packets. See the daemon's log, and check --address (or HOLDFAST_ADDRESS).";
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
             "evicted, deleted or force-released at another daemon";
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

}  // namespace holdfast::cli
