// SPDX-License-Identifier: Apache-2.0
//
// A fuzz target, as both libFuzzer and the property test run it.
#pragma once

#include <stdexcept>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"

namespace holdfast::fuzz {

struct Target {
  std::string name;
  // Returns whether the parser accepted the input. Throws if a property does not hold.
  bool (*run)(absl::string_view input);
  // Valid inputs to start from, and earlier findings.
  std::vector<std::string> (*seeds)();
};

inline void Require(bool holds, const char* property) {
  if (!holds) throw std::logic_error(property);
}

Target StoreUrlTarget();
Target ConfigTarget();
Target PolicyTarget();
Target RequestTarget();
Target HttpRequestTarget();
Target ResumeSecretTarget();
Target StoredRecordTarget();
Target ScriptReplyTarget();

inline std::vector<Target> AllTargets() {
  return {StoreUrlTarget(),     ConfigTarget(),       PolicyTarget(),      RequestTarget(),
          ResumeSecretTarget(), StoredRecordTarget(), ScriptReplyTarget(), HttpRequestTarget()};
}

}  // namespace holdfast::fuzz
