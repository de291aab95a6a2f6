// SPDX-License-Identifier: Apache-2.0
#include <algorithm>

#include "absl/strings/match.h"
#include "server/access/policy_parser.h"
#include "tests/fuzz/target.h"

namespace holdfast::fuzz {
namespace {

using server::PolicySpec;

constexpr size_t kMostRulesProbed = 6;

// The meaning of a policy, without an index. `some`: of any key that begins with name.key.
bool ScanAllows(const PolicySpec& spec, const std::string& principal, engine::Action action,
                const KeyName& name, bool some) {
  const auto has = [](const auto& list, const auto& item) {
    return std::find(list.begin(), list.end(), item) != list.end();
  };
  const auto covers = [&](const std::string& prefix) {
    return absl::StartsWith(name.key, prefix) || (some && absl::StartsWith(prefix, name.key));
  };
  return std::any_of(spec.rules.begin(), spec.rules.end(), [&](const PolicySpec::Rule& rule) {
    return (has(rule.identities, principal) ||
            (has(rule.identities, "*") && principal != "anonymous")) &&
           (has(rule.namespaces, std::string(name.ns)) || has(rule.namespaces, "*")) &&
           has(rule.actions, action) &&
           std::any_of(rule.prefixes.begin(), rule.prefixes.end(), covers);
  });
}

// Keys at, inside and just outside the rules' prefixes.
std::vector<KeyName> ProbesOf(const PolicySpec& spec) {
  std::vector<KeyName> names = {{"elsewhere", "k"}};
  for (size_t i = 0; i < std::min(spec.rules.size(), kMostRulesProbed); ++i) {
    const std::string& ns = spec.rules[i].namespaces.back();
    const std::string& prefix = spec.rules[i].prefixes.back();
    for (const std::string& key : {prefix, prefix + "x", prefix.substr(0, prefix.size() - 1)})
      names.push_back({ns, key});
  }
  return names;
}

void CompareDecisions(const PolicySpec& spec, const server::Policy& policy,
                      const std::string& principal) {
  for (const KeyName& name : ProbesOf(spec)) {
    for (size_t i = 0; i < engine::kActionNames.size(); ++i) {
      const auto action = static_cast<engine::Action>(i);
      Require(policy.Allows(principal, action, name) ==
                  ScanAllows(spec, principal, action, name, false),
              "a key is allowed exactly if a rule allows it");
      Require(policy.AllowsSome(principal, action, name) ==
                  ScanAllows(spec, principal, action, name, true),
              "a prefix is allowed exactly if a rule overlaps it");
    }
  }
}

bool RunPolicy(absl::string_view input) {
  const auto accounts = [](const std::string& name, bool /*group*/) {
    return name == "backup" ? std::optional<uint32_t>(34) : std::nullopt;
  };
  const absl::StatusOr<PolicySpec> spec = server::ParsePolicy(std::string(input), "file", accounts);
  if (!spec.ok()) {
    const absl::string_view message = spec.status().message();
    Require(absl::StartsWith(message, "file:") && !absl::StrContains(message, '\n'),
            "an error is one line, with its place");
    return false;
  }
  const server::Policy policy(*spec);
  CompareDecisions(*spec, policy, "anonymous");
  for (const PolicySpec::Identity& identity : spec->identities) {
    CompareDecisions(*spec, policy, identity.name);
    for (const std::string& credential : identity.credentials) {
      Require(policy.Accepts(identity.name, credential), "a listed credential is accepted");
    }
  }
  Require(!policy.AllowsSome("not listed", engine::Action::kAcquire, {}),
          "an unknown principal has no rights");
  return true;
}

std::vector<std::string> PolicySeeds() {
  return {R"(default-quotas: {holds: 10, acquires-per-second: 100}
identities:
  a:
    token-sha256: 2c26b46b68ffc68ff99b453c1d30413413422d706483bfa0f98a5e886266e7ae
    certificate: [spiffe://example.org/ns/a/*, CN=a]
    quotas: {holds: unlimited, waiters: 0}
  b: {unix-user: backup, unix-group: [7, 8]}
rules:
  - {identity: a, namespace: n, prefix: [jobs/, jobs/a, k], allow: [acquire, inspect]}
  - {identity: "*", namespace: "*", prefix: jobs/b, allow: watch}
  - {identity: [b, anonymous], namespace: [n, m], allow: force-release}
  - {identity: b, allow: admin}
)",
          "identities: {a: }\nrules:\n- &r {identity: a, namespace: n, prefix: abcdefgh, allow: "
          "acquire}\n- *r\n"
          "- {identity: a, namespace: n, prefix: abcdefghijklmnop, allow: acquire}\n",
          "rules: []", ","};
}

}  // namespace

Target PolicyTarget() { return {"policy", RunPolicy, PolicySeeds}; }

}  // namespace holdfast::fuzz
