// SPDX-License-Identifier: Apache-2.0

package main

import (
	"slices"
	"testing"
)

func TestOverlapsAndOldTokensAreViolations(t *testing.T) {
	var history []event
	hold := func(key string, token, from, to int64) {
		history = append(history, event{"acquire", key, token, 0, from},
			event{"write", key, token, from + 1, from + 1}, event{"release", key, token, to, to})
	}
	hold("handoff", 1, 10, 20)
	hold("handoff", 2, 21, 30)
	hold("old token", 2, 10, 20)
	hold("old token", 1, 21, 30)
	hold("overlap", 1, 10, 20)
	hold("overlap", 2, 19, 30)
	if got, want := violations(history), []string{"old token", "overlap"}; !slices.Equal(got, want) {
		t.Errorf("violations = %q, want %q", got, want)
	}
}
