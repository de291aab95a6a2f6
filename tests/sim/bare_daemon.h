// SPDX-License-Identifier: Apache-2.0
//
// An engine on a store, without the handshake and the checks of daemon.h, for searches that need
// very many requests.
#pragma once

#include <gtest/gtest.h>

#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "absl/strings/str_format.h"
#include "src/engine/engine.h"
#include "src/store/store.h"
#include "tests/sim/link.h"

namespace holdfast::sim {

class BareDaemon : private StoreListener {
 public:
  using OnEvent = std::function<void(const engine::Event&)>;

  BareDaemon(World* world, size_t number, const engine::EngineOptions& options)
      : name(absl::StrFormat("node%03d.", number)),
        process(world, kUsualDrift, [this] { Iterate(); }),
        ids_(name),
        engine_(options, &ids_),
        alarm_(process.Alarms()([] {})) {}

  // Before any other call.
  void Start(std::unique_ptr<Store> store) {
    store_ = std::move(store);
    EXPECT_TRUE(store_->Start(this).ok());
  }

  uint64_t AddChannel(OnEvent on_event) {
    channels_.push_back(std::move(on_event));
    return channels_.size();
  }

  template <typename Command>
  void Send(Nanos delay, uint64_t channel, Command command) {
    process.After(delay, [this, channel, command = std::move(command)]() mutable {
      command.head = {{channel, ++requests_}, "", process.Now(), channel};
      engine_.Handle(std::move(command), process.Now());
    });
  }

  const std::string name;
  Process process;
  std::deque<Link> links;  // one for each server

 private:
  void OnStoreReply(StoreReply reply) override {
    engine_.OnStoreReply(std::move(reply), process.Now());
  }
  void OnStoreEvent(StoreEvent event) override { engine_.OnStoreEvent(event, process.Now()); }

  void Iterate() {
    if (engine_.NextDeadline() <= process.Now()) engine_.Advance(process.Now());
    store_->Flush();
    for (engine::Output out = engine_.TakeOutput(); !out.empty(); out = engine_.TakeOutput()) {
      for (StoreRequest& request : out.requests) store_->Submit(std::move(request));
      for (const engine::Event& event : out.events) channels_.at(event.channel - 1)(event);
      store_->Flush();
    }
    if (!engine_.NextDeadline().is_infinite()) alarm_->Set(engine_.NextDeadline() - process.Now());
  }

  SeededIds ids_;
  engine::Engine engine_;
  const std::unique_ptr<Alarm> alarm_;
  std::unique_ptr<Store> store_;
  std::deque<OnEvent> channels_;
  uint64_t requests_ = 0;
};

}  // namespace holdfast::sim
