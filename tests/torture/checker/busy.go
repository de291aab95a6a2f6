// SPDX-License-Identifier: Apache-2.0

package main

import (
	"math"

	"github.com/anishathalye/porcupine"
)

// The state is how much of a key's capacity is taken. An int changes it, and a refusal needs all of it taken.
var occupancy = porcupine.Model{
	Init: func() any { return 0 },
	Step: func(state, input, _ any) (bool, any) {
		if refused, ok := input.(acquire); ok {
			return state.(int) >= refused.capacity(), state
		}
		return true, state.(int) + input.(int)
	},
}

// occupiesUntil returns the last moment at which the store can have shown the request as a holder or waiter.
func (a acquire) occupiesUntil() float64 {
	switch {
	case a.Outcome == busy:
		return math.Inf(-1)
	case a.Released > 0:
		return a.Released
	}
	// A wait's end can cross with its grant, and the client does not see when that is undone.
	return math.Inf(1)
}

func (a acquire) overlaps(b acquire) bool { return a.Called <= b.Returned && b.Called <= a.Returned }

// wasFull reports whether the others can have left no room for acquires[i] at some moment of its call, up to the time by.
// Each of them counts for as long a time as possible.
func wasFull(acquires []acquire, i int, by float64, redlock bool) bool {
	refused := acquires[i]
	refused.Returned = min(refused.Returned, by)
	operations := []porcupine.Operation{during(refused.Called, refused.Returned, refused)}
	for j, other := range acquires {
		if redlock && i != j && other.overlaps(refused) {
			operations = append(operations, at(other.Called, refused.capacity())) // the two can split the votes
		}
		until := other.occupiesUntil()
		if i == j || until < refused.Called || other.Called > refused.Returned {
			continue
		}
		share := 1
		if other.Mode != refused.Mode {
			share = refused.capacity()
		}
		operations = append(operations, at(other.Called, share))
		if until < refused.Returned {
			operations = append(operations, at(until, -share))
		}
	}
	return linearizable(occupancy, operations)
}

// hadToWait reports whether acquires[i] can have found the key full, or have queued behind a waiter that had to wait.
func hadToWait(acquires []acquire, i int, by float64, redlock bool, visited map[int]bool) bool {
	visited[i] = true
	if wasFull(acquires, i, by, redlock) {
		return true
	}
	for j, ahead := range acquires {
		if ahead.Waits && !visited[j] && ahead.Called <= by && ahead.overlaps(acquires[i]) && hadToWait(acquires, j, by, redlock, visited) {
			return true
		}
	}
	return false
}

// firstFalseBusy returns an acquire that was refused without cause, or nil. A refusal changes nothing, so each is checked alone.
func firstFalseBusy(acquires []acquire, redlock bool) *acquire {
	for i, a := range acquires {
		if a.Outcome != granted && a.Outcome != unknown && !hadToWait(acquires, i, a.Returned, redlock, map[int]bool{}) {
			return &a
		}
	}
	return nil
}
