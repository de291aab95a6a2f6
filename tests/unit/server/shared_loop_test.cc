// SPDX-License-Identifier: Apache-2.0
#include "server/loop/shared_loop.h"

#include <gtest/gtest.h>

#include <atomic>
#include <functional>
#include <future>
#include <memory>
#include <thread>
#include <utility>

namespace holdfast::server {
namespace {

// A loop that runs on a thread of its own, and counts its turns.
class SharedLoopTest : public ::testing::Test {
 protected:
  void SetUp() override {
    std::promise<void> first_turn;
    thread_ = std::thread([&, first = std::make_shared<std::atomic<bool>>(true)] {
      uv_loop_t* const uv = loop_.Open();
      uv_timer_init(uv, &timer_);
      uv_async_init(uv, &event_, [](uv_async_t* event) {
        static_cast<SharedLoopTest*>(event->data)->event_on_.set_value(std::this_thread::get_id());
      });
      event_.data = timer_.data = this;
      loop_.Run([&, first] {
        if (std::this_thread::get_id() == test_thread_ && turn_ != nullptr) {
          std::exchange(turn_, nullptr)();
        }
        if (first->exchange(false)) first_turn.set_value();
      });
      uv_close(reinterpret_cast<uv_handle_t*>(&timer_), nullptr);
      uv_close(reinterpret_cast<uv_handle_t*>(&event_), nullptr);
      loop_.Close([] {});
    });
    first_turn.get_future().wait();
  }
  void TearDown() override {
    loop_.Stop();
    thread_.join();
  }

  // The loop's thread may be in a turn when this begins.
  void MakeTurnHere(std::function<void()> turn) {
    turn_ = std::move(turn);
    while (turn_ != nullptr) loop_.TurnHere();
  }

  SharedLoop loop_;
  std::function<void()> turn_;  // of the test's thread; nobody else looks at it
  const std::thread::id test_thread_ = std::this_thread::get_id();
  std::thread thread_;
  uv_timer_t timer_{};
  uv_async_t event_{};
  std::promise<std::thread::id> event_on_;
};

TEST_F(SharedLoopTest, WhoHasWorkMakesTheTurnHimself) {
  MakeTurnHere([] {});
}

TEST_F(SharedLoopTest, ATimerOfSuchATurnIsSeenToByTheLoopsThread) {
  std::promise<std::thread::id> fired_on;
  MakeTurnHere([&] {
    timer_.data = &fired_on;
    const auto fire = [](uv_timer_t* timer) {
      static_cast<std::promise<std::thread::id>*>(timer->data)
          ->set_value(std::this_thread::get_id());
    };
    uv_timer_start(&timer_, fire, 1, 0);
  });
  EXPECT_EQ(fired_on.get_future().get(), thread_.get_id());
}

// Whoever sees it first has it.
TEST_F(SharedLoopTest, AnEventIsWorkedOffByWhoWaitsForItOrByTheLoopsThread) {
  uv_async_send(&event_);
  loop_.TurnAndWaitHere([] { return true; }, /*at_once=*/true);
  const std::thread::id on = event_on_.get_future().get();
  EXPECT_TRUE(on == std::this_thread::get_id() || on == thread_.get_id());
}

}  // namespace
}  // namespace holdfast::server
