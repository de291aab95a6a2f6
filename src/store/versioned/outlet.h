// SPDX-License-Identifier: Apache-2.0
//
// Passes results and events to the store's listener.
#pragma once

#include <string>
#include <utility>

#include "src/store/store.h"

namespace holdfast::versioned {

class Outlet {
 public:
  // Before any other call.
  void set_listener(StoreListener* listener) { listener_ = listener; }

  void Answer(uint64_t id, decltype(StoreReply::result) result) {
    listener_->OnStoreReply({.id = id, .result = std::move(result)});
  }
  void Emit(StoreEvent event) { listener_->OnStoreEvent(std::move(event)); }
  void Wake(const KeyName& name, const std::string& daemon) {
    Emit({StoreEvent::Kind::kWake, name, {}, "", daemon});
  }

 private:
  StoreListener* listener_ = nullptr;
};

}  // namespace holdfast::versioned
