// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/protocol/answer_shape.h"

#include <hiredis/hiredis.h>

#include <cstdint>
#include <limits>

#include "src/base/limits.h"
#include "src/base/lock_modes.h"

namespace holdfast::redis {
namespace {

bool IsBetween(const redisReply& cell, int64_t least, int64_t most) {
  return cell.type == REDIS_REPLY_INTEGER && cell.integer >= least && cell.integer <= most;
}

bool Fits(const redisReply& cell, char kind) {
  switch (kind) {
    case 'n':
      return IsBetween(cell, 0, std::numeric_limits<uint32_t>::max());
    case 't':
      return IsBetween(cell, -1, limits::kMaxToken);
    case 'k':
      return IsBetween(cell, 0, limits::kMaxToken);
    case 'b':
      return IsBetween(cell, 0, 1);
    case 'm':
      return cell.type == REDIS_REPLY_INTEGER && FindLockMode(cell.integer) != nullptr;
    case 's':
      return cell.type == REDIS_REPLY_STRING;
    case 'a':
      return cell.type == REDIS_REPLY_ARRAY;
    default:
      return false;
  }
}

}  // namespace

bool HasCells(const redisReply& row, absl::string_view cells) {
  if (row.type != REDIS_REPLY_ARRAY || row.elements != cells.size()) return false;
  for (size_t i = 0; i < cells.size(); ++i) {
    if (!Fits(*row.element[i], cells[i])) return false;
  }
  return true;
}

bool IsToken(const redisReply& cell) { return IsBetween(cell, 1, limits::kMaxToken); }

}  // namespace holdfast::redis
