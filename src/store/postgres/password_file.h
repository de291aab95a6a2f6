// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <libpq-fe.h>

#include <optional>
#include <string>

namespace holdfast::postgres {

// The password file can name a Unix socket as localhost or by its folder. libpq looks for only one
// of the two, and which one depends on how it was built. If `failed` used a socket and lacked the
// right password, this returns the file's password for the other name.
std::optional<std::string> OtherPasswordOfSocket(PGconn* failed);

}  // namespace holdfast::postgres
