// SPDX-License-Identifier: Apache-2.0

package holdfast

import (
	"testing"
	"time"
)

func TestABackgroundReleaseIsOrderedBeforeOtherSessions(t *testing.T) {
	client := connect(t)
	client.config.BackgroundRelease = true
	sessions := map[*session]bool{}
	for i := range 200 {
		lock, err := client.TryAcquire(t.Context(), t.Name(), WithReconnectGrace(time.Duration(i%2)*time.Minute))
		expect(t, err, nil)
		sessions[lock.session] = true
		expect(t, lock.Release(), nil)
	}
	client.releases.flush()
	if len(sessions) != 2 || len(client.releases.byKey) != 0 || client.releases.count != 0 {
		t.Errorf("%d sessions were used, and %d releases remain", len(sessions), client.releases.count)
	}
}

func TestABackgroundReleaseDoesNotSplitACallChain(t *testing.T) {
	client := connect(t)
	client.config.BackgroundRelease = true
	outer := mustAcquire(t, t.Context(), client, t.Name())
	for range 50 {
		inner := mustAcquire(t, outer.Context(), client, t.Name()+"/inner")
		if inner.Owner() != outer.Owner() {
			t.Fatal("the nested lock has another owner, so the daemon could not detect a deadlock")
		}
		expect(t, inner.Release(), nil)
	}
}
