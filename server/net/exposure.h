// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "server/net/listen_socket.h"

namespace holdfast::server {

// Whether a TCP socket's own address is a loopback address.
bool IsBoundToLoopback(int file);

// Whether other machines may be able to connect: it is bound to more than loopback.
bool IsExposed(const ListenSocket& socket);

}  // namespace holdfast::server
