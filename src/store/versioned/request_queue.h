// SPDX-License-Identifier: Apache-2.0
//
// Which of a key's waiting requests run together as one batch (key_entries.h).
#pragma once

#include "src/store/versioned/key_entries.h"

namespace holdfast::versioned {

// Starts as many of the waiting requests as one write can serve.
void FillBatch(KeyEntry& entry);

// Puts the running requests back, in their order, ahead of the waiting ones.
void ReturnToWaiting(KeyEntry& entry);

// Whether a renewal is waiting, and the running batch has none.
bool CanAddRenewal(const KeyEntry& entry);

bool IsRenewal(const QueuedRequest& queued);

}  // namespace holdfast::versioned
