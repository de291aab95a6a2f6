// SPDX-License-Identifier: Apache-2.0
//
// A policy, indexed so that the cost of a decision hardly depends on the number of rules.
// Immutable, so any thread may use it.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/strings/string_view.h"
#include "server/access/credentials.h"
#include "server/access/prefix_set.h"
#include "src/engine/api/access.h"

namespace holdfast::server {

// In a rule: every identity except `anonymous`, or every namespace.
inline constexpr char kWildcard[] = "*";

// The contents of a policy file, validated.
struct PolicySpec {
  struct Identity {
    std::string name;
    std::vector<std::string> token_digests = {};  // SHA-256, 32 bytes each
    // As Principal::credential. A certificate name that ends in "/*" matches all names below it.
    std::vector<std::string> credentials = {};
    engine::Quotas quotas = {};
  };
  struct Rule {
    std::vector<std::string> identities;
    std::vector<std::string> namespaces;
    std::vector<std::string> prefixes;
    std::vector<engine::Action> actions;
  };

  std::vector<Identity> identities;
  std::vector<Rule> rules;
  engine::Quotas default_quotas;
};

// Principal::credential for a token with this SHA-256.
std::string TokenCredential(absl::string_view digest);

class Policy final : public engine::AccessPolicy {
 public:
  struct Right {
    std::string ns;
    std::string prefix;
    std::vector<engine::Action> actions;
  };

  explicit Policy(const PolicySpec& spec);

  // Compares hashes, in constant time. nullopt: no identity has this token.
  std::optional<Principal> IdentifyToken(absl::string_view token) const;
  // By the first certificate name, user or group that an identity has; else anonymous.
  Principal IdentifyPeer(const PeerCredentials& peer) const;

  bool Allows(const SharedText& principal, engine::Action action,
              const KeyName& name) const override;
  bool AllowsSome(const SharedText& principal, engine::Action action,
                  const KeyName& prefix) const override;
  bool Accepts(const SharedText& principal, const SharedText& credential) const override;
  engine::Quotas QuotasOf(const SharedText& principal) const override;

  // Sorted by namespace and prefix.
  std::vector<Right> RightsOf(const SharedText& principal) const;
  // "3 identities and 5 rules".
  const std::string& summary() const { return summary_; }

 private:
  using KeysByAction = std::array<PrefixSet, engine::kActionNames.size()>;
  struct Rights {
    absl::flat_hash_map<SharedText, KeysByAction> by_namespace;
    KeysByAction in_any_namespace;

    void Add(const PolicySpec::Rule& rule);
    void Seal();
    bool Allow(engine::Action action, const KeyName& name) const;
    bool AllowSome(engine::Action action, const KeyName& prefix) const;
  };
  struct Member {
    Rights rights;
    engine::Quotas quotas;
    bool has_wildcard_rights = false;
  };

  const Member* Find(const SharedText& principal) const;
  // Null: no identity has this credential.
  const SharedText* IdentityOf(absl::string_view credential) const;

  absl::flat_hash_map<SharedText, Member> members_;  // including `anonymous`
  Rights wildcard_rights_;
  absl::flat_hash_map<std::string, SharedText> identity_by_credential_;
  absl::flat_hash_map<std::string, std::string> digest_by_credential_;
  std::string summary_;
};

}  // namespace holdfast::server
