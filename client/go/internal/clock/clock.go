// SPDX-License-Identifier: Apache-2.0

// Package clock reads a monotonic clock that counts system suspend, if the platform has one.
package clock

import "time"

// Now returns the time since an arbitrary fixed point in the past.
func Now() time.Duration { return now() }
