// SPDX-License-Identifier: Apache-2.0
//
// Ties the daemon's life to a pipe, so that a test that is killed leaves no daemon behind.
#pragma once

namespace holdfast::server {

// Starts a thread that discards standard input and, at its end, exits the process with status 0.
// There is no drain: to the store and the clients this is a crash.
void ExitOnStdinClose();

}  // namespace holdfast::server
