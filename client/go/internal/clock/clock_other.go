// SPDX-License-Identifier: Apache-2.0

//go:build !linux && !darwin

package clock

import "time"

var start = time.Now()

func now() time.Duration { return time.Since(start) }
