// SPDX-License-Identifier: Apache-2.0
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "absl/strings/str_cat.h"
#include "server/access/access_control.h"
#include "server/access/policy_parser.h"

namespace holdfast::server {
namespace {

constexpr char kHashOfFoo[] = "2c26b46b68ffc68ff99b453c1d30413413422d706483bfa0f98a5e886266e7ae";

absl::StatusOr<PolicySpec> ParseTestPolicy(const std::string& text) {
  return ParsePolicy(text, "p.yaml", [](const std::string& name, bool /*group*/) {
    return name == "backup" ? std::optional<uint32_t>(34) : std::nullopt;
  });
}

std::shared_ptr<const Policy> PolicyOf(const std::string& text) {
  return std::make_shared<const Policy>(ParseTestPolicy(text).value());
}

TEST(PolicyTest, EachMistakeIsReportedWithItsLine) {
  const std::string rule = "identities: {a: }\nrules:\n  - identity: a\n";
  const std::string identity = "rules: []\nidentities:\n  a:\n";
  const std::pair<std::string, std::string> cases[] = {
      {"", ":1: the policy must have a list of rules"},
      {"identities: {}\nrules:\n", ":2: the policy must have a list of rules"},
      {"rule: []", ":1: in the policy: unknown key 'rule' (did you mean rules?)"},
      {"rules: []\nrules: []", ":2: 'rules' is given twice"},
      {"rules: []\n---\nrules: []", ":3: a second YAML document"},
      {",", ":1: invalid YAML"},
      {rule + "    allow: acquire", ":3: this rule needs a `namespace`"},
      {rule + "    namespace: *\n",
       ":4: invalid YAML: alias not found after *; write a wildcard in quotes"},
      {rule + "    namespace: Team\n", ":4: namespace 'Team' must be"},
      {rule + "    prefix: !tmp/\n", ":4: prefix starts with !, which is a YAML tag"},
      {rule + "    prefix: [a, !tmp b]\n", ":4: prefix starts with !"},
      {rule + "    prefix: !\n", ":4: this prefix is empty"},
      {"\ufeff" + rule + "    prefix: >\n", ":4: this prefix is empty"},
      {rule + "    prefix: jobs/*\n", ":4: a prefix is not a pattern"},
      {rule + "    prefix:\n    namespace: n\n", ":4: prefix must be a value or a list"},
      {rule + "    prefix: []\n", ":4: prefix must be a value or a list"},
      {rule + "    prefixes: a\n", ":4: in a rule: unknown key 'prefixes' (did you mean prefix?)"},
      {rule + "    namespace: n\n    allow: admin", ":3: admin applies to the whole daemon"},
      {rule + "    allow: [admin, acquire]", ":3: this rule needs a `namespace`"},
      {"rules: [{identity: b}]", ":1: 'b' is not listed under identities"},
      {identity + "    unix-user: nobody2", ":4: this machine has no user 'nobody2'"},
      {identity + "    unix-user: 34\n  b: {unix-user: backup}",
       ":5: this unix-user belongs to both a and b"},
      {identity + "    certificate: spiffe://x/*/y", ":4: certificate must be"},
      {identity + "    certificate: spiffe://x/y*", ":4: certificate must be"},
      {identity + "    certificate: URI:spiffe://x/y",
       ":4: write the certificate's name without URI:"},
      {identity + "    quotas: {holds: -1}", ":4: holds must be `unlimited` or a whole number"},
      {identity + "    quotas: {holds: }", ":4: holds must be"},
      {identity +
           "    token-sha256: e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855",
       ":4: token-sha256 is the hash of an empty token"},
      {"rules: []\nidentities: {anonymous: {unix-user: 1}}",
       ":2: anonymous can have quotas, but no credentials"},
  };
  for (const auto& [text, message] : cases) {
    EXPECT_THAT(std::string(ParseTestPolicy(text).status().message()),
                ::testing::StartsWith("p.yaml" + message))
        << text;
  }
}

TEST(PolicyTest, AnInvisibleCauseOfASyntaxErrorIsNamed) {
  const std::pair<std::string, std::string> cases[] = {
      {"identities:\n\ta:\n\t\tunix-user: 1\nrules: []\n", "not tabs"},
      {"identities:\n  a:\n    unix-user:\u00a01\n    unix-group: 1\n", "no-break space"},
      {"identities: {}\rrules: []\r", "not CR"}};
  for (const auto& [text, cause] : cases) {
    EXPECT_THAT(std::string(ParseTestPolicy(text).status().message()), ::testing::HasSubstr(cause));
  }
}

TEST(PolicyTest, ATokenInTheFileIsNotQuoted) {
  for (const char* key : {"token-sha256", "token"}) {
    const auto spec =
        ParseTestPolicy(absl::StrCat("rules: []\nidentities: {a: {", key, ": hunter2}}"));
    ASSERT_FALSE(spec.ok());
    EXPECT_THAT(std::string(spec.status().message()),
                ::testing::Not(::testing::HasSubstr("hunter2")));
  }
}

TEST(PolicyTest, QuotasOverrideTheDefaultsOneByOne) {
  const auto policy = PolicyOf(
      "rules: []\ndefault-quotas: {holds: 5, waiters: 6, watches: 7}\n"
      "identities: {a: {quotas: {holds: 0, waiters: unlimited}}}");
  EXPECT_EQ(policy->QuotasOf("a").holds, 0);
  EXPECT_EQ(policy->QuotasOf("a").waiters, engine::Quotas::kUnlimited);
  EXPECT_EQ(policy->QuotasOf("a").watches, 7);
  EXPECT_EQ(policy->QuotasOf("anonymous").holds, 5);
}

TEST(PolicyTest, TheLongestCertificatePatternWinsAndEndsAtASlash) {
  const auto policy = PolicyOf(
      "rules: []\nidentities: {wide: {certificate: 'spiffe://x/*'}, narrow: {certificate: "
      "'spiffe://x/ns/*'},"
      " exact: {certificate: 'spiffe://x/ns/a'}}");
  const auto identity_of = [&](const char* name) {
    return std::string(policy->IdentifyPeer({.address = "", .certificate_names = {name}}).name);
  };
  EXPECT_EQ(identity_of("spiffe://x/ns/a"), "exact");
  EXPECT_EQ(identity_of("spiffe://x/ns/a/b"), "narrow");
  EXPECT_EQ(identity_of("spiffe://x/ns2/a"), "wide");
  EXPECT_EQ(identity_of("spiffe://x.evil/ns/a"), "anonymous");
}

TEST(AccessControlTest, ATokenNeedsAConfidentialConnectionAndTheBearerScheme) {
  AccessControl access(
      PolicyOf(absl::StrCat("rules: []\nidentities: {a: {token-sha256: ", kHashOfFoo, "}}")));
  const PeerCredentials safe{.address = "here", .confidential = true};
  EXPECT_EQ(access.Authenticate(safe, "bearer  foo").value().name, "a");
  EXPECT_EQ(access.Authenticate(safe, "").value().name, "anonymous");
  for (const std::string header : {"foo", "Basic foo", "Bearer", "Bearer ", "Bearer fo"}) {
    EXPECT_TRUE(absl::IsUnauthenticated(access.Authenticate(safe, header).status())) << header;
  }
  EXPECT_FALSE(access.Authenticate(safe, absl::StrCat("Bearer ", kHashOfFoo)).ok());
  EXPECT_FALSE(access.Authenticate({.address = "there"}, "Bearer foo").ok());
}

TEST(AccessControlTest, OnlyLoopbackAddressesAreOnThisHost) {
  for (const char* host : {"127.0.0.1", "127.9.9.9", "::1", "::ffff:127.0.0.1"}) {
    EXPECT_TRUE(IsLoopbackAddress(host)) << host;
  }
  for (const char* host : {"", "0.0.0.0", "::", "192.0.2.127", "::ffff:192.0.2.1", "127.example"}) {
    EXPECT_FALSE(IsLoopbackAddress(host)) << host;
  }
}

}  // namespace
}  // namespace holdfast::server
