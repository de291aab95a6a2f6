// SPDX-License-Identifier: Apache-2.0
#include "src/store/redlock/redlock_store.h"

#include <algorithm>
#include <utility>

#include "src/store/alarm.h"
#include "src/store/redlock/redlock.h"
#include "src/store/uv_alarm.h"

namespace holdfast {

std::unique_ptr<Store> MakeRedlockStore(RedlockOptions options,
                                        std::vector<std::unique_ptr<Store>> servers,
                                        uv_loop_t* loop) {
  return std::make_unique<redlock::Redlock>(std::move(options), std::move(servers), UvAlarms(loop));
}

}  // namespace holdfast
