// SPDX-License-Identifier: Apache-2.0
#include "src/store/beat_timer.h"

#include <gtest/gtest.h>

namespace holdfast {
namespace {

TEST(BeatTimer, HeartbeatsCoincideWheneverTheyStartAndAreNeverLate) {
  uv_loop_t loop;
  ASSERT_EQ(uv_loop_init(&loop), 0);
  {
    BeatTimer timer(&loop, [] {});
    const auto due_after_a_while = [&](int interval_ms) {
      timer.Start(absl::Milliseconds(3));
      uv_run(&loop, UV_RUN_DEFAULT);
      timer.StartAligned(absl::Milliseconds(interval_ms));
      uint64_t left = 0;
      const auto read = [](uv_handle_t* handle, void* out) {
        *static_cast<uint64_t*>(out) = uv_timer_get_due_in(reinterpret_cast<uv_timer_t*>(handle));
      };
      uv_walk(&loop, read, &left);
      EXPECT_GT(left, 0u);
      EXPECT_LE(left, static_cast<uint64_t>(interval_ms));
      return uv_now(&loop) + left;
    };
    const uint64_t phase = due_after_a_while(1000) % 1000;
    for (const int interval_ms : {1000, 2000, 4000, 5000}) {
      EXPECT_EQ(due_after_a_while(interval_ms) % 1000, phase);
    }
  }
  uv_run(&loop, UV_RUN_DEFAULT);
  EXPECT_EQ(uv_loop_close(&loop), 0);
}

}  // namespace
}  // namespace holdfast
