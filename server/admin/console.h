// SPDX-License-Identifier: Apache-2.0
//
// The web console: the embedded files of web/, and the API that they call. Thread-safe.
#pragma once

#include <atomic>

#include "server/admin/console_guard.h"
#include "server/front/front.h"
#include "server/http/message.h"
#include "server/metrics/monitor.h"

namespace holdfast::server {

class Console {
 public:
  // Both outlive it.
  Console(const Front& front, Monitor* monitor) : front_(front), monitor_(*monitor) {}

  HttpResponse Handle(const HttpRequest& request);

 private:
  HttpResponse CallApi(const ConsoleUser& user, const HttpRequest& request);

  const Front& front_;
  Monitor& monitor_;
  std::atomic<int> api_calls_ = 0;  // running now
};

}  // namespace holdfast::server
