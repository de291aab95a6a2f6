// SPDX-License-Identifier: Apache-2.0
#include "server/access/policy_parser.h"

#include <algorithm>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "server/access/policy_fields.h"
#include "server/config/yaml_document.h"
#include "src/base/count_text.h"
#include "src/base/hex.h"
#include "src/base/names.h"

namespace holdfast::server {
namespace {

constexpr size_t kMaxIdentityBytes = 64;
constexpr size_t kMaxQuota = 1'000'000'000;
// Identities times namespaces times prefixes, over all rules: lists and YAML aliases multiply.
constexpr size_t kMaxExpandedRules = 100'000;
constexpr absl::string_view kHashOfNothing =
    "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";

bool IsIdentityName(absl::string_view name) {
  const auto allowed = [](char c) {
    return absl::ascii_isalnum(c) || absl::StrContains("._-@/", c);
  };
  return !name.empty() && name.size() <= kMaxIdentityBytes &&
         std::all_of(name.begin(), name.end(), allowed);
}

absl::Status ReadQuotas(const PolicyField& field, absl::string_view what, engine::Quotas& quotas) {
  std::vector<absl::string_view> names;
  names.reserve(engine::kQuotaKinds.size());
  for (const engine::QuotaKind& kind : engine::kQuotaKinds) names.push_back(kind.name);
  const absl::StatusOr<PolicyFields> fields = MappingOf(field, what, names);
  if (!fields.ok()) return fields.status();
  for (const engine::QuotaKind& kind : engine::kQuotaKinds) {
    const auto given = fields->find(std::string(kind.name));
    if (given == fields->end()) continue;
    const std::string& text = given->second.text();
    size_t& limit = quotas.*kind.limit;
    if (text == "unlimited") {
      limit = engine::Quotas::kUnlimited;
    } else if (!absl::SimpleAtoi(text, &limit) || limit > kMaxQuota) {
      return given->second.Error(absl::StrCat(kind.name,
                                              " must be `unlimited` or a whole number from 0 to ",
                                              CountText(kMaxQuota), ", without separators"));
    }
  }
  return absl::OkStatus();
}

// The SHA-256 as bytes.
absl::StatusOr<std::string> ReadTokenDigest(const PolicyField& value) {
  const std::string hex = absl::AsciiStrToLower(value.text());
  const std::optional<std::string> digest = DecodeHex(hex);
  if (hex.size() != kHashOfNothing.size() || !digest.has_value()) {
    return value.Error(
        "token-sha256 must be the 64 hex digits of the token's SHA-256, not the token");
  }
  if (hex == kHashOfNothing) return value.Error("token-sha256 is the hash of an empty token");
  return *digest;
}

absl::StatusOr<std::string> ReadCertificateName(const PolicyField& value) {
  const std::string& name = value.text();
  for (const absl::string_view kind : {"URI:", "DNS:", "IP:", "email:"}) {
    if (absl::StartsWithIgnoreCase(name, kind)) {
      return value.Error(absl::StrCat("write the certificate's name without ", kind));
    }
  }
  if (!CheckKey(name).ok() || absl::StrContains(absl::StripSuffix(name, "/*"), "/*") ||
      absl::EndsWith(absl::StripSuffix(name, "/*"), kWildcard)) {
    return value.Error(
        "certificate must be a subject alternative name or CN=NAME; only a final /* is a wildcard");
  }
  return absl::StrCat("cert:", name);
}

absl::StatusOr<std::string> ReadAccount(const PolicyField& value, bool group,
                                        const AccountLookup& accounts) {
  uint32_t number = 0;
  if (!absl::SimpleAtoi(value.text(), &number)) {
    const std::optional<uint32_t> found =
        CheckKey(value.text()).ok() ? accounts(value.text(), group) : std::nullopt;
    if (!found.has_value()) {
      return value.Error(absl::StrCat("this machine has no ", group ? "group " : "user ",
                                      QuotedInput(value.text()), "; give its number instead"));
    }
    number = *found;
  }
  return absl::StrCat(group ? "gid:" : "uid:", number);
}

class PolicyReader {
 public:
  PolicyReader(absl::string_view source, const AccountLookup& accounts)
      : source_(absl::StripPrefix(source, "\ufeff")), accounts_(accounts) {}
  absl::StatusOr<PolicySpec> Read(const PolicyField& root) &&;

 private:
  absl::Status ReadIdentity(const std::string& name, const PolicyField& field);
  absl::Status ReadCredential(const std::string& kind, const PolicyField& value,
                              PolicySpec::Identity& identity);
  absl::Status ReadRule(const PolicyField& field);
  absl::Status ReadRuleValue(const std::string& key, const PolicyField& value,
                             PolicySpec::Rule& rule) const;

  const absl::string_view source_;
  const AccountLookup& accounts_;
  PolicySpec spec_;
  absl::flat_hash_set<std::string> names_ = {kWildcard, engine::kAnonymous};
  absl::flat_hash_map<std::string, std::string> identity_by_credential_;
  size_t expanded_rules_ = 0;
};

absl::StatusOr<PolicySpec> PolicyReader::Read(const PolicyField& root) && {
  absl::StatusOr<PolicyFields> top =
      MappingOf(root, "the policy", {"identities", "rules", "default-quotas"});
  if (!top.ok()) return top.status();
  // A file that is empty or cut short must not revoke everybody's locks.
  const auto rules = top->find("rules");
  if (rules == top->end() || !rules->second.node.IsSequence()) {
    return (rules == top->end() ? root : rules->second)
        .Error("the policy must have a list of rules; to deny everything, write `rules: []`");
  }
  absl::Status status =
      ReadQuotas((*top)["default-quotas"], "default-quotas", spec_.default_quotas);
  if (!status.ok()) return status;
  const absl::StatusOr<PolicyFields> identities = MappingOf((*top)["identities"], "identities");
  if (!identities.ok()) return identities.status();
  for (const auto& [name, field] : *identities) {
    if (status = ReadIdentity(name, field); !status.ok()) return status;
  }
  for (const YAML::Node& rule : rules->second.node) {
    if (status = ReadRule({rule, rule.Mark().line + 1}); !status.ok()) return status;
  }
  return std::move(spec_);
}

absl::Status PolicyReader::ReadIdentity(const std::string& name, const PolicyField& field) {
  if (!IsIdentityName(name)) {
    return field.Error(absl::StrCat("the identity ", QuotedInput(name), " must be named with 1 to ",
                                    kMaxIdentityBytes, " letters, digits and ._-@/"));
  }
  const absl::StatusOr<PolicyFields> fields =
      MappingOf(field, absl::StrCat("identity ", name),
                {"token-sha256", "certificate", "unix-user", "unix-group", "quotas"});
  if (!fields.ok()) return fields.status();
  PolicySpec::Identity identity{.name = name, .quotas = spec_.default_quotas};
  for (const auto& [key, given] : *fields) {
    if (key == "quotas") {
      if (absl::Status status = ReadQuotas(given, key, identity.quotas); !status.ok())
        return status;
      continue;
    }
    if (name == engine::kAnonymous)
      return given.Error("anonymous can have quotas, but no credentials");
    const absl::StatusOr<std::vector<PolicyField>> values = ValuesOf(given, key);
    if (!values.ok()) return values.status();
    for (const PolicyField& value : *values) {
      if (absl::Status status = ReadCredential(key, value, identity); !status.ok()) return status;
    }
  }
  names_.insert(name);
  spec_.identities.push_back(std::move(identity));
  return absl::OkStatus();
}

absl::Status PolicyReader::ReadCredential(const std::string& kind, const PolicyField& value,
                                          PolicySpec::Identity& identity) {
  const bool is_token = kind == "token-sha256";
  absl::StatusOr<std::string> read = is_token ? ReadTokenDigest(value)
                                     : kind == "certificate"
                                         ? ReadCertificateName(value)
                                         : ReadAccount(value, kind == "unix-group", accounts_);
  if (!read.ok()) return read.status();
  const auto [known, is_new] =
      identity_by_credential_.try_emplace(is_token ? TokenCredential(*read) : *read, identity.name);
  if (!is_new && known->second != identity.name) {
    return value.Error(
        absl::StrCat("this ", kind, " belongs to both ", known->second, " and ", identity.name));
  }
  (is_token ? identity.token_digests : identity.credentials).push_back(*std::move(read));
  return absl::OkStatus();
}

absl::Status PolicyReader::ReadRule(const PolicyField& field) {
  const absl::StatusOr<PolicyFields> fields =
      MappingOf(field, "a rule", {"identity", "namespace", "prefix", "allow"});
  if (!fields.ok()) return fields.status();
  PolicySpec::Rule rule;
  for (const auto& [key, given] : *fields) {
    const absl::StatusOr<std::vector<PolicyField>> values = ValuesOf(given, key);
    if (!values.ok()) return values.status();
    for (const PolicyField& value : *values) {
      if (absl::Status status = ReadRuleValue(key, value, rule); !status.ok()) return status;
    }
  }
  if (rule.identities.empty() || rule.actions.empty())
    return field.Error("a rule needs `identity` and `allow`");
  const bool admin = std::ranges::count(rule.actions, engine::Action::kAdmin) > 0;
  if (admin && rule.actions.size() == 1 && rule.namespaces.empty()) rule.namespaces = {kWildcard};
  if (rule.namespaces.empty())
    return field.Error("this rule needs a `namespace`: a name, or \"*\" for all");
  if (rule.prefixes.empty()) rule.prefixes = {""};
  const bool everywhere = std::ranges::count(rule.namespaces, kWildcard) > 0 &&
                          std::ranges::count(rule.prefixes, "") > 0;
  if (admin && !everywhere) {
    return field.Error(
        "admin applies to the whole daemon; allow it in a rule without a namespace or prefix");
  }
  expanded_rules_ += rule.identities.size() * rule.namespaces.size() * rule.prefixes.size();
  if (expanded_rules_ > kMaxExpandedRules) {
    return field.Error(absl::StrCat("the rules have more than ", CountText(kMaxExpandedRules),
                                    " combinations of identity, namespace and prefix"));
  }
  spec_.rules.push_back(std::move(rule));
  return absl::OkStatus();
}

absl::Status PolicyReader::ReadRuleValue(const std::string& key, const PolicyField& value,
                                         PolicySpec::Rule& rule) const {
  const std::string& text = value.text();
  if (key == "identity") {
    if (!names_.contains(text))
      return value.Error(absl::StrCat(QuotedInput(text), " is not listed under identities"));
    rule.identities.push_back(text);
  } else if (key == "namespace") {
    if (text != kWildcard && !CheckNamespace(text).ok()) {
      return value.Error(absl::StrCat("namespace ", QuotedInput(text),
                                      " must be \"*\", or 1 to 64 of a-z, 0-9 and ._-"));
    }
    rule.namespaces.push_back(text);
  } else if (key == "prefix") {
    if (absl::Status valid = CheckPrefix(text); !valid.ok()) return value.Error(valid.message());
    if (text.ends_with('*')) return value.Error("a prefix is not a pattern: leave out the final *");
    // A lone !, | or > is YAML for empty text, which would cover the whole namespace.
    const absl::string_view written =
        absl::ClippedSubstr(source_, static_cast<size_t>(value.node.Mark().pos), 1);
    if (text.empty() && absl::StrContains("!|>", written)) {
      return value.Error("this prefix is empty; put it in quotes, or leave `prefix` out");
    }
    rule.prefixes.push_back(text);
  } else {
    const auto& names = engine::kActionNames;
    const auto* const found = std::find(names.begin(), names.end(), text);
    if (found == names.end()) return value.Error(UnknownWord("action", text, names));
    const auto action = static_cast<engine::Action>(found - names.begin());
    if (std::ranges::count(rule.actions, action) == 0) rule.actions.push_back(action);
  }
  return absl::OkStatus();
}

absl::StatusOr<PolicySpec> ReadPolicyText(const std::string& text, const AccountLookup& accounts) {
  try {
    const std::vector<YAML::Node> documents = LoadYamlDocuments(text);
    for (size_t i = 1; i < documents.size(); ++i) {
      const PolicyField extra{documents[i], documents[i].Mark().line + 1};
      if (!extra.node.IsNull())
        return extra.Error("a second YAML document; merge it into the first");
    }
    return PolicyReader(text, accounts).Read({documents.empty() ? YAML::Node() : documents[0]});
  } catch (const YAML::Exception& error) {
    return SyntaxError(error, text);
  }
}

}  // namespace

absl::StatusOr<PolicySpec> ParsePolicy(const std::string& text, const std::string& path,
                                       const AccountLookup& accounts) {
  absl::StatusOr<PolicySpec> spec = ReadPolicyText(text, accounts);
  if (spec.ok()) return spec;
  return absl::InvalidArgumentError(absl::StrCat(path, ":", spec.status().message()));
}

}  // namespace holdfast::server
