// SPDX-License-Identifier: Apache-2.0
//
// What the flags for modes and --fifo ask for, and how a mode is called to people.
#pragma once

#include <cstdint>
#include <string>

#include "holdfast/v1/requests.pb.h"

namespace holdfast::cli {

struct ModeOptions {
  v1::Mode mode = v1::MODE_UNSPECIFIED;  // the daemon's default: EXCLUSIVE
  uint32_t permits = 0;                  // the limit, in a mode that has one
  bool fifo = false;                     // strict order of arrival, over all daemons
};

void SetMode(const ModeOptions& mode, v1::AcquireRequest& request);
void SetMode(const ModeOptions& mode, v1::KeyAndMode& key);

// "EXCLUSIVE", for programs. A mode of a later version is "UNKNOWN_" and its number.
std::string ModeName(v1::Mode mode);
// "shared"; empty where it goes without saying.
std::string ModeWord(v1::Mode mode);
// Whether its holders have a number each, and the key a limit.
bool IsLimited(v1::Mode mode);

}  // namespace holdfast::cli
