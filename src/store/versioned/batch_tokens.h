// SPDX-License-Identifier: Apache-2.0
//
// Fencing tokens of the versioned store (etcd, ZooKeeper and PostgreSQL). A token is derived from
// the revision, the service's increasing number, of the write that gave the key to its owner. So
// tokens increase as revisions do. That revision is unknown until the write is done. A batch of
// requests therefore uses the placeholders 1 to 15, which are also stored, and each reader converts
// them with TokenOf().
#pragma once

#include <cstdint>
#include <optional>

#include "src/store/table/token_source.h"

namespace holdfast::versioned {

// The maximum number of new ownerships in one write.
inline constexpr int64_t kTokensPerWrite = 15;

// Converts a placeholder, and returns any other token unchanged.
inline int64_t TokenOf(int64_t token, int64_t revision) {
  return token >= 1 && token <= kTokensPerWrite ? revision * (kTokensPerWrite + 1) + token - 1
                                                : token;
}

class BatchTokens final : public table::TokenSource {
 public:
  std::optional<int64_t> Next() override {
    if (used_ == kTokensPerWrite) return std::nullopt;
    return ++used_;
  }
  void NoteUsed(int64_t /*token*/) override {}
  bool any_used() const { return used_ > 0; }

 private:
  int64_t used_ = 0;
};

}  // namespace holdfast::versioned
