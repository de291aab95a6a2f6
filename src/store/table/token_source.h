// SPDX-License-Identifier: Apache-2.0
//
// Fencing tokens for the lock table. TokenCounter returns max(last + 1, milliseconds since 2024 x
// 4096). The wall clock keeps tokens increasing after a loss of all data, and the counter does if
// the clock stalls or is set back.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <optional>

#include "absl/status/status.h"
#include "src/base/clock.h"

namespace holdfast::table {

class TokenSource {
 public:
  virtual ~TokenSource() = default;
  // Returns a token greater than all earlier ones, or nullopt if that cannot be guaranteed.
  virtual std::optional<int64_t> Next() = 0;
  // Reports a token that was issued elsewhere. Later ones will be greater.
  virtual void NoteUsed(int64_t token) = 0;
};

// Reserves a range of tokens durably before it issues any of them, so that a restarted daemon can
// begin above every token that it may have used.
class TokenCounter final : public TokenSource {
 public:
  // Records durably that tokens below `below` may be issued.
  using Reserve = std::function<absl::Status(int64_t below)>;

  // All tokens will be greater than `last`. `reserve` may be null. `wall_clock` must outlive it.
  TokenCounter(const WallClock* wall_clock, int64_t last, Reserve reserve = nullptr);

  std::optional<int64_t> Next() override;
  void NoteUsed(int64_t token) override { last_ = std::max(last_, token); }
  int64_t last() const { return last_; }

 private:
  const WallClock* const wall_clock_;
  const Reserve reserve_;
  int64_t last_;
  int64_t reserved_below_ = 0;
};

}  // namespace holdfast::table
