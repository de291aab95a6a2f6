// SPDX-License-Identifier: Apache-2.0
#include "server/front/resume_secret.h"

#include <openssl/sha.h>

#include <algorithm>
#include <array>

#include "absl/hash/hash.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "server/process/random_ids.h"
#include "src/base/epoch.h"
#include "src/base/limits.h"

namespace holdfast::server {
namespace {

constexpr size_t kRandomBytes = 26;  // of RandomIds::NewId(): 128 bits
constexpr size_t kEpochBytes = 8;
constexpr size_t kDigestBytes = 18;  // 24 characters

constexpr uint32_t kEpochSpread = uint32_t{1} << 24;

std::string DigestOf(absl::string_view text) {
  std::array<unsigned char, SHA256_DIGEST_LENGTH> digest;
  SHA256(reinterpret_cast<const unsigned char*>(text.data()), text.size(), digest.data());
  return absl::WebSafeBase64Escape(
      absl::string_view(reinterpret_cast<const char*>(digest.data()), kDigestBytes));
}

}  // namespace

std::string ResumeSecret::SessionId() const { return DigestOf(random); }

std::string ResumeSecret::OwnerOf(const std::string& command_id) const {
  return DigestOf(absl::StrCat(random, "/", command_id));
}

std::string ResumeSecret::Encode() const {
  std::string encoded = random;
  for (size_t i = 0; i < kEpochBytes; ++i) {
    encoded.push_back(static_cast<char>(epoch >> (8 * (kEpochBytes - 1 - i))));
  }
  return encoded;
}

ResumeSecret ResumeSecret::Next() const {
  const auto spread = static_cast<uint32_t>(absl::HashOf(RandomIds().NewShortId()) % kEpochSpread);
  return {random, OfferedEpoch(epoch, spread)};
}

ResumeSecret NewResumeSecret() { return {RandomIds().NewId(), OfferedEpoch(0, 0)}; }

std::optional<ResumeSecret> ReadResumeSecret(absl::string_view encoded,
                                             absl::string_view session_id) {
  if (encoded.size() != kRandomBytes + kEpochBytes) return std::nullopt;
  ResumeSecret secret{std::string(encoded.substr(0, kRandomBytes)), 0};
  for (const char c : encoded.substr(kRandomBytes)) {
    secret.epoch = secret.epoch << 8 | static_cast<unsigned char>(c);
  }
  const bool in_range = secret.epoch > kFixedEpoch && secret.epoch < limits::kMaxEpoch / 2;
  if (!in_range || secret.SessionId() != session_id) return std::nullopt;
  return secret;
}

}  // namespace holdfast::server
