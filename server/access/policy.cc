// SPDX-License-Identifier: Apache-2.0
#include "server/access/policy.h"

#include <openssl/crypto.h>
#include <openssl/sha.h>

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"

namespace holdfast::server {
namespace {

using engine::Action;

constexpr size_t kTokenIdBytes = 8;

size_t IndexOf(Action action) { return static_cast<size_t>(action); }

// In the order of precedence.
std::vector<std::string> CredentialsOf(const PeerCredentials& peer) {
  std::vector<std::string> all;
  all.reserve(peer.certificate_names.size());
  for (const std::string& name : peer.certificate_names) all.push_back(absl::StrCat("cert:", name));
  if (!peer.unix_peer.has_value()) return all;
  all.push_back(absl::StrCat("uid:", peer.unix_peer->uid));
  for (const uint32_t group : peer.unix_peer->groups) all.push_back(absl::StrCat("gid:", group));
  return all;
}

}  // namespace

std::string TokenCredential(absl::string_view digest) {
  return absl::StrCat("token:", absl::BytesToHexString(digest.substr(0, kTokenIdBytes)));
}

void Policy::Rights::Add(const PolicySpec::Rule& rule) {
  for (const std::string& ns : rule.namespaces) {
    KeysByAction& keys = ns == kWildcard ? in_any_namespace : by_namespace[ns];
    for (const Action action : rule.actions) {
      for (const std::string& prefix : rule.prefixes) keys[IndexOf(action)].Add(prefix);
    }
  }
}

void Policy::Rights::Seal() {
  for (PrefixSet& set : in_any_namespace) set.Seal();
  for (auto& [ns, keys] : by_namespace) {
    for (PrefixSet& set : keys) set.Seal();
  }
}

bool Policy::Rights::Allow(Action action, const KeyName& name) const {
  const auto keys = by_namespace.find(name.ns);
  if (keys != by_namespace.end() && keys->second[IndexOf(action)].Contains(name.key)) return true;
  return in_any_namespace[IndexOf(action)].Contains(name.key);
}

bool Policy::Rights::AllowSome(Action action, const KeyName& prefix) const {
  const auto overlaps = [&](const KeysByAction& keys) {
    return keys[IndexOf(action)].Overlaps(prefix.key);
  };
  if (overlaps(in_any_namespace)) return true;
  if (prefix.ns.empty()) {
    return std::any_of(by_namespace.begin(), by_namespace.end(),
                       [&](const auto& entry) { return overlaps(entry.second); });
  }
  const auto keys = by_namespace.find(prefix.ns);
  return keys != by_namespace.end() && overlaps(keys->second);
}

Policy::Policy(const PolicySpec& spec)
    : summary_(absl::StrCat(spec.identities.size(),
                            spec.identities.size() == 1 ? " identity" : " identities", " and ",
                            spec.rules.size(), spec.rules.size() == 1 ? " rule" : " rules")) {
  members_[engine::kAnonymous].quotas = spec.default_quotas;
  for (const PolicySpec::Identity& identity : spec.identities) {
    Member& member = members_[identity.name];
    member.quotas = identity.quotas;
    member.has_wildcard_rights = identity.name != engine::kAnonymous;
    for (const std::string& credential : identity.credentials) {
      identity_by_credential_[credential] = identity.name;
    }
    for (const std::string& digest : identity.token_digests) {
      identity_by_credential_[TokenCredential(digest)] = identity.name;
      digest_by_credential_[TokenCredential(digest)] = digest;
    }
  }
  for (const PolicySpec::Rule& rule : spec.rules) {
    for (const std::string& name : rule.identities) {
      (name == kWildcard ? wildcard_rights_ : members_[name].rights).Add(rule);
    }
  }
  wildcard_rights_.Seal();
  for (auto& [name, member] : members_) member.rights.Seal();
}

const Policy::Member* Policy::Find(const SharedText& principal) const {
  const auto found = members_.find(principal);
  return found == members_.end() ? nullptr : &found->second;
}

const SharedText* Policy::IdentityOf(absl::string_view credential) const {
  auto found = identity_by_credential_.find(credential);
  // Then the patterns, from the longest to the shortest.
  while (found == identity_by_credential_.end()) {
    const size_t slash = credential.rfind('/');
    if (slash == absl::string_view::npos) return nullptr;
    credential = credential.substr(0, slash);
    found = identity_by_credential_.find(absl::StrCat(credential, "/*"));
  }
  return &found->second;
}

std::optional<Principal> Policy::IdentifyToken(absl::string_view token) const {
  std::array<unsigned char, SHA256_DIGEST_LENGTH> digest;
  SHA256(reinterpret_cast<const unsigned char*>(token.data()), token.size(), digest.data());
  // The lookup's timing depends only on the start of the hash, which is no secret.
  const std::string credential =
      TokenCredential({reinterpret_cast<const char*>(digest.data()), digest.size()});
  const auto stored = digest_by_credential_.find(credential);
  if (stored == digest_by_credential_.end()) return std::nullopt;
  if (CRYPTO_memcmp(stored->second.data(), digest.data(), digest.size()) != 0) return std::nullopt;
  return Principal{identity_by_credential_.at(credential), credential};
}

Principal Policy::IdentifyPeer(const PeerCredentials& peer) const {
  const std::vector<std::string> credentials = CredentialsOf(peer);
  for (const std::string& credential : credentials) {
    if (const SharedText* name = IdentityOf(credential)) return {*name, credential};
  }
  return {engine::kAnonymous, credentials.empty() ? "" : credentials.front()};
}

bool Policy::Allows(const SharedText& principal, Action action, const KeyName& name) const {
  const Member* const member = Find(principal);
  if (member == nullptr) return false;
  return member->rights.Allow(action, name) ||
         (member->has_wildcard_rights && wildcard_rights_.Allow(action, name));
}

bool Policy::AllowsSome(const SharedText& principal, Action action, const KeyName& prefix) const {
  const Member* const member = Find(principal);
  if (member == nullptr) return false;
  return member->rights.AllowSome(action, prefix) ||
         (member->has_wildcard_rights && wildcard_rights_.AllowSome(action, prefix));
}

bool Policy::Accepts(const SharedText& principal, const SharedText& credential) const {
  if (principal == engine::kAnonymous) return true;
  const SharedText* const name = IdentityOf(credential);
  return name != nullptr && *name == principal;
}

engine::Quotas Policy::QuotasOf(const SharedText& principal) const {
  const Member* const member = Find(principal);
  return member == nullptr ? engine::Quotas() : member->quotas;
}

std::vector<Policy::Right> Policy::RightsOf(const SharedText& principal) const {
  const Member* const member = Find(principal);
  if (member == nullptr) return {};
  std::map<std::pair<std::string, std::string>, std::set<Action>> sorted;
  const auto add_keys = [&](const std::string& ns, const KeysByAction& keys) {
    for (size_t i = 0; i < keys.size(); ++i) {
      for (const std::string& prefix : keys[i].prefixes()) {
        sorted[{ns, prefix}].insert(static_cast<Action>(i));
      }
    }
  };
  const auto add = [&](const Rights& rights) {
    add_keys(kWildcard, rights.in_any_namespace);
    for (const auto& [ns, keys] : rights.by_namespace) add_keys(ns, keys);
  };
  add(member->rights);
  if (member->has_wildcard_rights) add(wildcard_rights_);
  std::vector<Right> all;
  all.reserve(sorted.size());
  for (const auto& [where, actions] : sorted) {
    all.push_back({where.first, where.second, {actions.begin(), actions.end()}});
  }
  return all;
}

}  // namespace holdfast::server
