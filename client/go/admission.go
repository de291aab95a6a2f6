// SPDX-License-Identifier: Apache-2.0

package holdfast

import (
	"slices"
	"sync"
)

const maxWaitersPerKey = 128

// admission bounds the waiting acquires at the daemon, so that hot keys leave room for the others.
// Its channels are semaphores, whose senders proceed in order of arrival.
type admission struct {
	all       chan struct{}
	followers chan struct{} // the half of all that is open to keys which already have a waiter

	mu   sync.Mutex
	keys map[string]*keyQueue
}

type keyQueue struct {
	key     string
	waiters chan struct{}
	first   chan struct{} // the one waiter that does not count as a follower
	tickets int
}

func newAdmission(limit int) *admission {
	return &admission{all: make(chan struct{}, limit), followers: make(chan struct{}, limit/2), keys: map[string]*keyQueue{}}
}

// ticket is the progress of one acquire through the semaphores.
type ticket struct {
	admission *admission
	queues    []*keyQueue // sorted, so that two multi-key acquires cannot block each other
	taken     []chan struct{}
}

// join returns a ticket, on which the caller must call leave.
func (a *admission) join(keys []string) *ticket {
	t := &ticket{admission: a, taken: make([]chan struct{}, 0, len(keys)+2)}
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, key := range slices.Sorted(slices.Values(keys)) {
		q := a.keys[key]
		if q == nil {
			q = &keyQueue{key: key, waiters: make(chan struct{}, maxWaitersPerKey), first: make(chan struct{}, 1)}
			a.keys[key] = q
		}
		q.tickets++
		t.queues = append(t.queues, q)
	}
	return t
}

// tryAdmit advances as far as it can without waiting, and reports whether the acquire is admitted.
func (t *ticket) tryAdmit() bool {
	for !t.admitted() {
		preferred, other := t.next()
		if !t.tryTake(preferred) && !t.tryTake(other) {
			return false
		}
	}
	return true
}

// admit waits until the acquire is admitted or done is closed.
func (t *ticket) admit(done <-chan struct{}) {
	for !t.tryAdmit() {
		preferred, other := t.next()
		select {
		case preferred <- struct{}{}:
			t.taken = append(t.taken, preferred)
		case other <- struct{}{}:
			t.taken = append(t.taken, other)
		case <-done:
			return
		}
	}
}

func (t *ticket) admitted() bool { return len(t.taken) == len(t.queues)+2 }

// next returns the semaphore to take next, and an alternative or nil.
func (t *ticket) next() (preferred, other chan struct{}) {
	switch step := len(t.taken); {
	case step < len(t.queues):
		return t.queues[step].waiters, nil
	case step == len(t.queues):
		return t.queues[0].first, t.admission.followers
	}
	return t.admission.all, nil
}

func (t *ticket) tryTake(semaphore chan struct{}) bool {
	select {
	case semaphore <- struct{}{}:
		t.taken = append(t.taken, semaphore)
		return true
	default:
		return false
	}
}

func (t *ticket) leave() {
	for _, semaphore := range slices.Backward(t.taken) {
		<-semaphore
	}
	t.admission.mu.Lock()
	defer t.admission.mu.Unlock()
	for _, q := range t.queues {
		if q.tickets--; q.tickets == 0 {
			delete(t.admission.keys, q.key)
		}
	}
}
