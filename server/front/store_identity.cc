// SPDX-License-Identifier: Apache-2.0
#include "server/front/store_identity.h"

#include <openssl/sha.h>

#include <algorithm>
#include <array>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"

namespace holdfast::server {
namespace {

constexpr size_t kServerDigestBytes = 8;
constexpr size_t kMaxAddresses = 16;
constexpr size_t kMaxServerIds = 4;

std::string ServerDigest(absl::string_view server, absl::string_view scope) {
  const std::string text = absl::StrCat(server, "\n", scope);
  std::array<unsigned char, SHA256_DIGEST_LENGTH> digest = {};
  SHA256(reinterpret_cast<const unsigned char*>(text.data()), text.size(), digest.data());
  return {digest.begin(), digest.begin() + kServerDigestBytes};
}

std::string GlobalAddress(absl::string_view address, absl::string_view host) {
  for (const absl::string_view loopback : {"localhost", "127.0.0.1", "[::1]"}) {
    if (absl::ConsumePrefix(&address, loopback)) return absl::StrCat(host, " ", address);
  }
  const bool is_local = address.empty() || absl::StartsWith(address, "127.");
  return is_local ? absl::StrCat(host, " ", address) : absl::AsciiStrToLower(address);
}

struct StoreLocation {
  std::vector<std::string> addresses;
  std::string path;
};

// `url` is like "scheme://server,server/path" or "scheme:/path".
StoreLocation LocationOf(absl::string_view url, absl::string_view host) {
  url.remove_prefix(url.find(':') + 1);
  absl::ConsumePrefix(&url, "//");
  const size_t path = std::min(url.find_first_of("/?"), url.size());
  StoreLocation location{{}, std::string(url.substr(path))};
  for (const absl::string_view address : absl::StrSplit(url.substr(0, path), ',')) {
    location.addresses.push_back(GlobalAddress(address, host));
  }
  return location;
}

// Redlocks that share only some servers are different stores, so the list counts as one address.
StoreLocation LocationOfRedlock(absl::string_view urls, absl::string_view host) {
  std::vector<std::string> servers;
  for (const absl::string_view url : absl::StrSplit(urls, ',')) {
    const StoreLocation server = LocationOf(url, host);
    servers.push_back(server.addresses.front() + server.path);
  }
  std::ranges::sort(servers);
  return {{absl::StrJoin(servers, ",")}, ""};
}

}  // namespace

void StoreIdentity::Configure(absl::string_view url, absl::string_view redis_prefix,
                              absl::string_view host) {
  const StoreLocation location =
      absl::ConsumePrefix(&url, "redlock:") ? LocationOfRedlock(url, host) : LocationOf(url, host);
  const std::lock_guard<std::mutex> lock(mutex_);
  scope_ = absl::StrCat(location.path, "\n", absl::StartsWith(url, "redis") ? redis_prefix : "");
  addresses_ = location.addresses;
  std::ranges::sort(addresses_);
  addresses_.resize(std::min(addresses_.size(), kMaxAddresses));
  Update();
}

void StoreIdentity::NoteServer(absl::string_view server_id) {
  const std::lock_guard<std::mutex> lock(mutex_);
  if (server_id.empty() || std::ranges::count(server_ids_, std::string(server_id)) > 0) return;
  server_ids_.emplace_back(server_id);
  if (server_ids_.size() > kMaxServerIds) server_ids_.pop_front();
  Update();
}

void StoreIdentity::Update() {
  encoded_.clear();
  for (const std::string& address : addresses_) encoded_ += ServerDigest(address, scope_);
  for (const std::string& id : server_ids_) encoded_ += ServerDigest(id, scope_);
}

std::string StoreIdentity::Encode() const {
  const std::lock_guard<std::mutex> lock(mutex_);
  return encoded_;
}

bool StoreIdentity::Matches(absl::string_view encoded) const {
  encoded = encoded.substr(0, (kMaxAddresses + kMaxServerIds) * kServerDigestBytes);
  const std::string own = Encode();
  for (size_t at = 0; at < own.size(); at += kServerDigestBytes) {
    if (absl::StrContains(encoded, own.substr(at, kServerDigestBytes))) return true;
  }
  return false;
}

}  // namespace holdfast::server
