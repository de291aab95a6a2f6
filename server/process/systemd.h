// SPDX-License-Identifier: Apache-2.0
//
// What systemd is told, and what it hands over. Where nobody asks, nothing is done: so it is the
// same with another service manager, or none. Any thread, except that a call may wait for systemd.
#pragma once

#include <vector>

#include "absl/time/time.h"

namespace holdfast::server {

void TellReady();
// Until TellReady() says that it is over.
void TellReloading();
void TellStopping();
void TellAlive();

// How often systemd wants TellAlive() at least (WatchdogSec=); infinite: not at all.
absl::Duration AliveWithin();

// The sockets of the .socket unit that started the daemon; empty: there is none.
std::vector<int> SocketsHandedOver();

}  // namespace holdfast::server
