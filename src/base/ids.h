// SPDX-License-Identifier: Apache-2.0
//
// The source of unguessable ids. The daemon's uses the kernel, and a simulation's uses its seed.
#pragma once

#include "src/base/shared_text.h"

namespace holdfast {

class IdSource {
 public:
  virtual ~IdSource() = default;
  // A new id of 26 characters from [a-z2-7], with 128 random bits.
  virtual SharedText NewId() = 0;
  // A new id of 15 characters, with 75 random bits. It needs no allocation, which suits hold ids.
  // It is too short for an owner.
  virtual SharedText NewShortId() = 0;
};

}  // namespace holdfast
