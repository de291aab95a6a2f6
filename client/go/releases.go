// SPDX-License-Identifier: Apache-2.0

package holdfast

import (
	"context"
	"slices"
	"sync"
)

const maxBackgroundReleases = 1024

// backgroundReleases tracks a client's releases that their callers did not wait for, until each is
// answered or given up. Its mutex is taken last.
type backgroundReleases struct {
	mu    sync.Mutex
	byKey map[string][]pendingRelease
	count int
}

type pendingRelease struct {
	*call
	session *session
}

// adopt returns the calls that there is no room for. It requires the session's mutex.
func (b *backgroundReleases) adopt(s *session, calls []*call) []*call {
	b.mu.Lock()
	defer b.mu.Unlock()
	room := min(len(calls), maxBackgroundReleases-b.count)
	for _, c := range calls[:room] {
		c.onFinish = func() { b.finished(c, s.log) }
		b.byKey[c.hold.known.Key] = append(b.byKey[c.hold.known.Key], pendingRelease{c, s})
	}
	b.count += room
	return calls[room:]
}

func (b *backgroundReleases) finished(c *call, log *warnings) {
	key := c.hold.known.Key
	if c.err != nil {
		log.warn("holdfast: background release failed", "key", key, "error", c.err)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.count--
	if b.byKey[key] = slices.DeleteFunc(b.byKey[key], func(p pendingRelease) bool { return p.call == c }); len(b.byKey[key]) == 0 {
		delete(b.byKey, key)
	}
}

// on returns the releases of the keys, except those of one session, which may be nil.
func (b *backgroundReleases) on(keys []string, except *session) (calls []*call) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, key := range keys {
		for _, p := range b.byKey[key] {
			if p.session != except {
				calls = append(calls, p.call)
			}
		}
	}
	return calls
}

// flush waits for all releases so far.
func (b *backgroundReleases) flush() {
	var calls []*call
	b.mu.Lock()
	for _, releases := range b.byKey {
		for _, p := range releases {
			calls = append(calls, p.call)
		}
	}
	b.mu.Unlock()
	settle(context.Background(), calls)
}

// settle waits until the calls have finished in any way, or ctx ends.
func settle(ctx context.Context, calls []*call) { _ = awaitAll(ctx, calls) }
