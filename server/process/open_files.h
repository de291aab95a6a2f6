// SPDX-License-Identifier: Apache-2.0
//
// How many files, and so connections, the process may have open.
#pragma once

#include <cstdint>

namespace holdfast::server {

// Raises the limit as far as the process may (from the soft to the hard one), and answers what it
// is then. Each connection is a file, and many systems set the soft limit to 1,024 for the sake of
// programs that use select(). Once, before any thread is started.
uint64_t RaiseOpenFileLimit();

// How many of them connections may leave open: the store's own must be there whatever clients do.
int FilesForConnections();

}  // namespace holdfast::server
