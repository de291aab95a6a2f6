// SPDX-License-Identifier: Apache-2.0
//
// What to do about a command line that was refused, or a daemon; and losses in plain words. Any
// thread.
#pragma once

#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "client/lib/session.h"
#include "client/lib/transport_failure.h"
#include "holdfast/v1/types.pb.h"

namespace holdfast::cli {

// The word of `words` that `typed` was most likely meant to be; empty: none is near.
std::string NearestWord(absl::string_view typed, absl::Span<const std::string> words);

// The first argument that is no option of the program, nor the value of one of `with_value`
// ("--address"); empty: there is none.
std::string FirstWord(absl::Span<const std::string> arguments,
                      absl::Span<const std::string> with_value);

// "frob is not a command. Did you mean ...?"
std::string UnknownCommand(absl::string_view typed, absl::Span<const std::string> commands);

// What to add to the complaint about `command`, which has these `options` and does not know the
// `unexpected` words; empty: nothing. `marked`: there was a `--`.
std::string WhatToType(const std::string& command, absl::Span<const std::string> options,
                       absl::Span<const std::string> arguments,
                       absl::Span<const std::string> unexpected, bool marked);

// Advice for a `renew` or `release` without --owner or --hold-id.
std::string WhereToFindTheHold(const std::string& command);

// Advice for a daemon that cannot be reached. `tls` and `has_certificate` describe the client.
std::string HowToReach(client::TransportFailure failure, bool tls, bool has_certificate);

// "the store no longer has it, ...": why a hold was lost.
std::string LossWords(v1::LossReason reason);

// The one cause for which the hold is lost, or is about to be.
std::string WhyLost(client::Session& session, const std::string& hold_id);

}  // namespace holdfast::cli
