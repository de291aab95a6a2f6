// SPDX-License-Identifier: Apache-2.0

package main

import (
	"strings"
	"testing"
)

// hold is relied on between the two times. Its acquire and its release take a second each. Semaphores have two permits.
func hold(mode string, token int64, from, to float64) acquire {
	return acquire{Mode: mode, Limit: 2, Outcome: granted, Token: token, Called: from - 1, Returned: from, Used: to, Released: to + 1}
}

func refusal(outcome, mode string, from, to float64) acquire {
	return acquire{Mode: mode, Limit: 2, Outcome: outcome, Called: from, Returned: to}
}

// expect takes a part of the violation's text, or "" for a legal history.
func expect(t *testing.T, name, want string, h history) {
	t.Helper()
	if got := strings.Join(violations(h), "\n"); (got == "") != (want == "") || !strings.Contains(got, want) {
		t.Errorf("%s: violations = %q, want %q", name, got, want)
	}
}

var (
	writer    = hold(exclusive, 5, 10, 20)
	reader    = hold(shared, 5, 10, 20)
	onePermit = hold(permit, 5, 10, 20)
)

func TestLegalHistories(t *testing.T) {
	waitingWriter, otherKey := hold(exclusive, 6, 30, 40), writer
	waitingWriter.Called, otherKey.Key = 12, "other"
	for name, acquires := range map[string][]acquire{
		"handoff":                     {writer, hold(exclusive, 6, 20.1, 30)},
		"two keys":                    {writer, otherKey},
		"readers, then a writer":      {reader, hold(shared, 5, 15, 25), hold(exclusive, 6, 26, 30)},
		"reader joins in a release":   {reader, hold(shared, 5, 20.5, 25)},
		"permits in any token order":  {onePermit, hold(permit, 4, 11, 30), hold(permit, 3, 21, 30)},
		"busy before a grant arrives": {writer, refusal(busy, exclusive, 8, 9.5)},
		"busy during a release":       {writer, refusal(busy, shared, 20.5, 30)},
		"busy for a writer":           {reader, refusal(busy, exclusive, 12, 13)},
		"busy behind a writer":        {reader, waitingWriter, refusal(busy, shared, 13, 14)},
		"busy with no permit left":    {onePermit, hold(permit, 6, 15, 16), refusal(busy, permit, 1, 30)},
		"busy after an outage":        {refusal(unknown, exclusive, 1, 2), refusal(busy, exclusive, 3, 4)},
		"busy until an undo":          {writer, refusal(expired, exclusive, 12, 22), refusal(busy, exclusive, 23, 24)},
	} {
		expect(t, name, "", history{Acquires: acquires})
	}
}

func TestIllegalGrants(t *testing.T) {
	for name, acquires := range map[string][]acquire{
		"two writers":                  {writer, hold(exclusive, 6, 19, 30)},
		"reader beside a writer":       {writer, hold(shared, 6, 19, 30)},
		"writer beside a last reader":  {reader, hold(shared, 5, 11, 12), hold(exclusive, 6, 19, 30)},
		"permit beside a reader":       {reader, hold(permit, 6, 19, 30)},
		"a permit too many":            {onePermit, hold(permit, 6, 11, 30), hold(permit, 7, 19, 30)},
		"older token":                  {writer, hold(exclusive, 4, 21, 30)},
		"writer with a reader's token": {reader, hold(exclusive, 5, 21, 30)},
		"reader with a writer's token": {writer, hold(shared, 5, 21, 30)},
	} {
		expect(t, name, "conflicting", history{Acquires: acquires})
		expect(t, name+" on Redlock", "conflicting", history{Redlock: true, Acquires: acquires})
	}
}

func TestFalseBusy(t *testing.T) {
	for name, acquires := range map[string][]acquire{
		"free key":            {refusal(busy, exclusive, 1, 2)},
		"wait for a free key": {refusal(expired, exclusive, 1, 2)},
		"before the acquire":  {writer, refusal(busy, exclusive, 7, 8)},
		"stale refusal":       {writer, refusal(busy, exclusive, 19, 23), refusal(busy, exclusive, 22, 23)},
		"a writer's refusal":  {reader, refusal(busy, exclusive, 12, 14), refusal(busy, shared, 13, 14)},
		"a permit is left":    {onePermit, refusal(busy, permit, 12, 13)},
		"never full at once":  {onePermit, hold(permit, 6, 25, 30), refusal(busy, permit, 1, 40)},
	} {
		expect(t, name, "not taken", history{Acquires: acquires})
	}
}

func TestBusyBehindAWaiter(t *testing.T) {
	waiter := func(called, granted float64) acquire {
		a := hold(shared, 6, granted, 40)
		a.Called, a.Waits = called, true
		return a
	}
	slowTry, laterWriter := waiter(12, 25), hold(exclusive, 7, 50, 60)
	slowTry.Waits, laterWriter.Called = false, 24
	for name, c := range map[string]struct {
		violation string
		others    []acquire
	}{
		"being woken":            {"", []acquire{waiter(12, 25)}},
		"behind one being woken": {"", []acquire{waiter(12, 21.7), waiter(21.5, 25)}},
		"granted before":         {"not taken", []acquire{waiter(12, 21.7)}},
		"had no cause to wait":   {"not taken", []acquire{waiter(21.5, 25), waiter(21.6, 25)}},
		"had a cause only later": {"not taken", []acquire{waiter(21.5, 25), laterWriter}},
		"does not wait":          {"not taken", []acquire{slowTry}},
	} {
		expect(t, name, c.violation, history{Acquires: append(c.others, writer, refusal(busy, shared, 22, 23))})
	}
}

func TestLegalOnlyOnRedlock(t *testing.T) {
	for name, c := range map[string]struct {
		violation string
		acquires  []acquire
	}{
		"split vote":                 {"not taken", []acquire{refusal(busy, exclusive, 1, 3), refusal(busy, exclusive, 2, 4)}},
		"split vote of readers":      {"not taken", []acquire{reader, refusal(busy, shared, 9, 11)}},
		"readers with two tokens":    {"token", []acquire{reader, hold(shared, 6, 15, 25)}},
		"reader with an older token": {"token", []acquire{reader, hold(shared, 4, 20.5, 25)}},
	} {
		expect(t, name, c.violation, history{Acquires: c.acquires})
		expect(t, name+" on Redlock", "", history{Redlock: true, Acquires: c.acquires})
	}
}

func TestALoneRefusalIsFalseOnRedlockToo(t *testing.T) {
	expect(t, "after a release", "not taken", history{Redlock: true, Acquires: []acquire{writer, refusal(busy, exclusive, 22, 23)}})
}

func TestOneFaultAmongManyCallers(t *testing.T) {
	var h history
	for i := range 200 {
		late := float64(i) / 1000
		h.Acquires = append(h.Acquires, hold(shared, 5, 10+late, 20+late), refusal(busy, exclusive, late, 30+late))
	}
	expect(t, "without it", "", h)
	h.Acquires = append(h.Acquires, refusal(busy, shared, 1, 30))
	expect(t, "with it", "not taken for MODE_SHARED", h)
}

func TestUnknownInputIsRefused(t *testing.T) {
	for _, fields := range []string{`"mode": "MODE_SHARED"`, `"outcome": "BUSY"`, `"mode": "MODE_SHARED", "outcome": "BUSY", "call": 1`} {
		if _, err := read(strings.NewReader(`{"acquires": [{` + fields + `}]}`)); err == nil {
			t.Errorf("read accepts %s", fields)
		}
	}
}
