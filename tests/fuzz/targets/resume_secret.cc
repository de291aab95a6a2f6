// SPDX-License-Identifier: Apache-2.0
#include "server/session/resume_secret.h"

#include "server/process/random_ids.h"
#include "src/base/limits.h"
#include "tests/fuzz/target.h"

namespace holdfast::fuzz {
namespace {

bool RunResumeSecret(absl::string_view input) {
  server::RandomIds ids;
  static const server::ResumeSecret issued = server::NewResumeSecret(ids, "ann");
  // The input as bit errors in a real secret.
  std::string altered = issued.Encode();
  for (size_t i = 0; i < input.size(); ++i) altered[i % altered.size()] ^= input[i];
  if (const auto read = server::ReadResumeSecret(altered, issued.SessionId())) {
    Require(read->random == issued.random, "only the issued secret resumes the session");
    Require(read->MayBeUsedBy("ann"), "its identity may resume the session");
  }
  Require(input == "ann" || !issued.MayBeUsedBy(input), "no other identity may resume the session");

  // A client may also make up a secret, with the id that fits it.
  const server::ResumeSecret made_up{std::string(input.substr(0, issued.random.size()))};
  const auto read = server::ReadResumeSecret(input, made_up.SessionId());
  if (!read.has_value()) return false;
  read->MayBeUsedBy("ann");
  Require(read->Encode() == input, "a secret has one encoding");
  const uint64_t next = read->Next(ids).epoch;
  Require(next > read->epoch && next < limits::kMaxEpoch,
          "the next epoch is greater, and fits a store");
  return true;
}

std::vector<std::string> ResumeSecretSeeds() {
  return {server::ResumeSecret{std::string(26, 'a'), uint64_t{1} << 30}.Encode(),
          server::ResumeSecret{std::string(26, '\0'), limits::kMaxEpoch / 2 - 1}.Encode(), "ann"};
}

}  // namespace

Target ResumeSecretTarget() { return {"resume_secret", RunResumeSecret, ResumeSecretSeeds}; }

}  // namespace holdfast::fuzz
