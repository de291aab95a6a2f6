// SPDX-License-Identifier: Apache-2.0
#include "client/cli/common/advice.h"

#include <algorithm>

#include "absl/strings/match.h"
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
  return absl::StrCat(Quote(typed), " is no command.",
                      nearest.empty() ? "" : absl::StrCat(" Did you mean ", nearest, "?"));
}

std::string WhatToType(const std::string& command, absl::Span<const std::string> unexpected,
                       bool marked) {
  const auto dashed = std::find_if(unexpected.begin(), unexpected.end(), LooksLikeOption);
  if (command == "run" && marked) {
    return dashed == unexpected.end() ? "" : absl::StrCat(Quote(*dashed), " is no option of run.");
  }
  if (command == "run") {
    std::string line = "holdfast run KEY --";
    for (const std::string& word : unexpected) absl::StrAppend(&line, " ", Quote(word));
    if (unexpected.empty()) absl::StrAppend(&line, " COMMAND...");
    return absl::StrCat("What is to be run stands behind --: ", line);
  }
  if (marked || dashed == unexpected.end()) return "";
  return absl::StrCat("If ", Quote(*dashed),
                      " is no option but a name, put -- before it: holdfast ", command, " -- ",
                      Quote(*dashed));
}

std::string WhereToFind(const std::string& command, absl::string_view missing) {
  if (!absl::StrContains(missing, "--owner") && !absl::StrContains(missing, "--hold-id")) return "";
  return absl::StrCat("`holdfast acquire` printed the whole command line.",
                      command == "release"
                          ? " Whose lock it is does not matter to `holdfast force-release KEY`."
                          : "");
}

std::string HowToReach(absl::string_view trouble, bool tls, bool named) {
  const auto says = [trouble](absl::string_view words) {
    return absl::StrContains(trouble, words);
  };
  if (says("wrong version number")) {
    return "It does not speak TLS: try again without --tls-ca (or HOLDFAST_TLS_CA).";
  }
  if (says("certificate verify failed")) {
    return "None of the authorities of --tls-ca vouches for its certificate, or that has expired.";
  }
  if (says("is not in peer certificate")) {
    return "If it is the right one, say with --tls-server-name which name its certificate has.";
  }
  if (says("stopped answering") || says("did not answer") || says("Deadline Exceeded")) {
    return "holdfastd or its store may be stopped or overloaded, or the network drops what is sent "
           "there: see its log, and check --address (or HOLDFAST_ADDRESS).";
  }
  // It hangs up without a word of what it expects.
  const bool hung_up = says("failed to connect") && says("Socket closed");
  if (hung_up && !tls) {
    return "If it speaks TLS, name the authority of its certificate with --tls-ca=FILE.";
  }
  if (hung_up) {
    return named
               ? "It may not know the authority of our --tls-cert."
               : "If it asks for a certificate, name ours with --tls-cert=FILE and --tls-key=FILE.";
  }
  return "Is holdfastd running? Start it with `holdfastd`, or name another address with --address "
         "or "
         "HOLDFAST_ADDRESS.";
}

std::string LossWords(v1::LossReason reason) {
  switch (reason) {
    case v1::LOSS_REASON_LEASE_EXPIRED:
      return "its lease ran out before it could be renewed";
    case v1::LOSS_REASON_MAX_HOLD:
      return "it was held for as long as it may be";
    case v1::LOSS_REASON_FORCED:
      return "an operator took it away";
    case v1::LOSS_REASON_STORE_LOST_IT:
      return "the store no longer has it: it was flushed, evicted, restarted or changed from "
             "outside";
    case v1::LOSS_REASON_TAKEN_OVER:
      return "another life of the session took it over";
    case v1::LOSS_REASON_FEED_MISSED:
      return "it was not fed in time";
    case v1::LOSS_REASON_SESSION_CLOSED:
      return "its session was closed or had fallen silent";
    case v1::LOSS_REASON_DRAINED:
      return "the daemon shut down";
    default:
      return "for a reason that this version does not know";
  }
}

}  // namespace holdfast::cli
