// SPDX-License-Identifier: Apache-2.0
#include "server/session/resume_secret.h"

#include <openssl/evp.h>
#include <openssl/sha.h>

#include <algorithm>
#include <array>
#include <cstdlib>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "src/base/epoch.h"
#include "src/base/limits.h"

namespace holdfast::server {
namespace {

constexpr size_t kRandomBytes = 26;  // of IdSource::NewId(): 128 bits
constexpr size_t kEpochBytes = 8;
constexpr size_t kDigestBytes = 18;  // 24 characters

constexpr size_t kEpochSpreadBytes = 3;

std::string Sha256Of(absl::string_view text) {
  // Each acquire needs a digest, and SHA256() would look the algorithm up each time.
  static const EVP_MD* const algorithm = EVP_MD_fetch(nullptr, "SHA256", nullptr);
  std::array<unsigned char, SHA256_DIGEST_LENGTH> digest;
  if (EVP_Digest(text.data(), text.size(), digest.data(), nullptr, algorithm, nullptr) != 1) {
    std::abort();  // without SHA-256, owners would not be unique
  }
  return {digest.begin(), digest.end()};
}

std::string DigestOf(absl::string_view text) {
  return absl::WebSafeBase64Escape(Sha256Of(text).substr(0, kDigestBytes));
}

// Of a secret that is bound to an identity: 128 random bits, a byte that no id has, and the digest.
constexpr size_t kNonceBytes = 16;
constexpr char kBoundMark = '\0';

std::string BoundTo(absl::string_view nonce, absl::string_view principal) {
  const std::string digest = Sha256Of(absl::StrCat(nonce, principal));
  return absl::StrCat(nonce, absl::string_view(&kBoundMark, 1),
                      digest.substr(0, kRandomBytes - kNonceBytes - 1));
}

}  // namespace

bool ResumeSecret::MayBeUsedBy(absl::string_view principal) const {
  return random[kNonceBytes] != kBoundMark ||
         random == BoundTo(random.substr(0, kNonceBytes), principal);
}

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

ResumeSecret ResumeSecret::Next(IdSource& ids) const {
  uint32_t spread = 0;
  for (const char c : Sha256Of(ids.NewShortId()).substr(0, kEpochSpreadBytes)) {
    spread = spread << 8 | static_cast<unsigned char>(c);
  }
  return {random, OfferedEpoch(epoch, spread)};
}

ResumeSecret NewResumeSecret(IdSource& ids, absl::string_view principal) {
  ResumeSecret secret{"", OfferedEpoch(0, 0)};
  // `holdfast close-session` would read an id with a leading hyphen as an option. The encoding has
  // to stay, because daemons of other releases check the id too.
  do {
    const std::string id = ids.NewId();
    secret.random =
        principal.empty() ? id : BoundTo(Sha256Of(id).substr(0, kNonceBytes), principal);
  } while (secret.SessionId().starts_with('-'));
  return secret;
}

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
