// SPDX-License-Identifier: Apache-2.0

// Command checker reads a history of acquires as JSON from standard input, and exits with 1 unless
// its grants (holds.go) and its "busy" responses (busy.go) are legal.
package main

import (
	"encoding/json"
	"fmt"
	"io"
	"log"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"
)

const (
	exclusive = "MODE_EXCLUSIVE"
	shared    = "MODE_SHARED"
	permit    = "MODE_PERMIT"

	granted = "ACQUIRED"
	busy    = "BUSY"
	expired = "WAIT_EXPIRED"
	unknown = "UNAVAILABLE"

	maxReaders = 1000
)

type history struct {
	Redlock  bool // allows the differences that docs/stores/redlock.md lists
	Acquires []acquire
}

// An acquire is one request of a new owner. Its times are seconds on the clients' common clock.
type acquire struct {
	Key, Mode, Outcome string
	Limit              int  // of a semaphore
	Waits              bool // false for a try-acquire
	Token              int64
	Called, Returned   float64
	Used               float64 // when the holder last relied on the lock
	Released           float64 // when its release returned; 0: unknown
}

// capacity is how many owners can hold the key in this mode.
func (a acquire) capacity() int {
	switch a.Mode {
	case shared:
		return maxReaders
	case permit:
		return a.Limit
	}
	return 1
}

func during(from, to float64, input any) porcupine.Operation {
	return porcupine.Operation{Input: input, Call: int64(from * 1e9), Return: int64(to * 1e9)}
}

func at(moment float64, input any) porcupine.Operation { return during(moment, moment, input) }

// linearizable is also false if Porcupine cannot decide in time.
func linearizable(model porcupine.Model, operations []porcupine.Operation) bool {
	return porcupine.CheckOperationsTimeout(model, operations, time.Minute) == porcupine.Ok
}

// violations describes the first fault of each key.
func violations(h history) (found []string) {
	byKey := map[string][]acquire{}
	for _, a := range h.Acquires {
		byKey[a.Key] = append(byKey[a.Key], a)
	}
	for _, key := range slices.Sorted(maps.Keys(byKey)) {
		if !holdsAreLegal(byKey[key], h.Redlock) {
			found = append(found, key+": conflicting holders or a wrong token")
		} else if a := firstFalseBusy(byKey[key], h.Redlock); a != nil {
			found = append(found, fmt.Sprintf("%s: busy, but not taken for %s from %f to %f", key, a.Mode, a.Called, a.Returned))
		}
	}
	return found
}

// read refuses what the models would silently ignore.
func read(source io.Reader) (h history, err error) {
	decoder := json.NewDecoder(source)
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&h); err != nil {
		return h, err
	}
	for _, a := range h.Acquires {
		if !slices.Contains([]string{exclusive, shared, permit}, a.Mode) || !slices.Contains([]string{granted, busy, expired, unknown}, a.Outcome) {
			return h, fmt.Errorf("unknown mode or outcome in %+v", a)
		}
	}
	return h, nil
}

func main() {
	log.SetFlags(0)
	h, err := read(os.Stdin)
	if err != nil {
		log.Fatalf("cannot read the history: %v", err)
	}
	if found := violations(h); len(found) > 0 {
		log.Fatal(strings.Join(found, "\n"))
	}
}
