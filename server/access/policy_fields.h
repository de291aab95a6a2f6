// SPDX-License-Identifier: Apache-2.0
//
// The shapes of YAML that a policy file is made of. Private to the policy's parser. Each error's
// message begins with a line number and a colon.
#pragma once

#include <yaml-cpp/yaml.h>

#include <map>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"

namespace holdfast::server {

// A value, and the line of its key or list item.
struct PolicyField {
  YAML::Node node;
  int line = 1;

  const std::string& text() const { return node.Scalar(); }
  absl::Status Error(absl::string_view message) const;
};
using PolicyFields = std::map<std::string, PolicyField>;

// The entries of a mapping, which `what` names for people. A null value has none. If `known` is not
// empty, any other key is an error.
absl::StatusOr<PolicyFields> MappingOf(const PolicyField& field, absl::string_view what,
                                       absl::Span<const absl::string_view> known = {});

// A single value, or a list of at least one.
absl::StatusOr<std::vector<PolicyField>> ValuesOf(const PolicyField& field, absl::string_view what);

// "unknown WHAT 'word'", with the nearest known word or all of them.
std::string UnknownWord(absl::string_view what, absl::string_view word,
                        absl::Span<const absl::string_view> known);

// An error of the YAML parser, with its likely cause if that is hard to see in an editor.
absl::Status SyntaxError(const YAML::Exception& error, absl::string_view text);

// Rejected input for a message: quoted and escaped, and cut short if it could be a token.
std::string QuotedInput(absl::string_view text);

}  // namespace holdfast::server
