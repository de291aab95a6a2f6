// SPDX-License-Identifier: Apache-2.0

package validity

import (
	"encoding/json"
	"os"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "holdfast.example/holdfast/api/v1"
)

type millis int64

func (m *millis) duration() time.Duration {
	if m == nil {
		return Never
	}
	return time.Duration(*m) * time.Millisecond
}

func (m *millis) proto() *durationpb.Duration {
	if m == nil {
		return nil
	}
	return durationpb.New(m.duration())
}

type vector struct {
	Name, Op                                              string
	Sent, At, Waited, Lease, Margin, Until, TTL, Interval *millis
	Steps, Classes, Pongs                                 []vector

	Class    uint32  `json:"lease_class"`
	MaxHold  *millis `json:"max_hold_remaining"`
	ValidFor *millis `json:"valid_for"`
	Grace    *millis `json:"reconnect_grace"`
	Shortest *millis `json:"shortest_lease"`
}

func each(t *testing.T, group string, test func(*testing.T, vector)) {
	content, err := os.ReadFile("../../../../tests/clients/validity.json")
	if err != nil {
		t.Fatal(err)
	}
	var groups map[string][]vector
	if err := json.Unmarshal(content, &groups); err != nil || len(groups[group]) == 0 {
		t.Fatalf("no vectors in %s: %v", group, err)
	}
	for _, v := range groups[group] {
		t.Run(v.Name, func(t *testing.T) { test(t, v) })
	}
}

func expect(t *testing.T, got time.Duration, want *millis) {
	t.Helper()
	if got != want.duration() {
		t.Errorf("got %v, want %v", got, want.duration())
	}
}

func TestHolds(t *testing.T) {
	each(t, "holds", func(t *testing.T, v vector) {
		var hold Hold
		for i, s := range v.Steps {
			grant := &pb.Grant{Waited: s.Waited.proto(), Lease: s.Lease.proto(), SafetyMargin: s.Margin.proto(),
				MaxHoldRemaining: s.MaxHold.proto(), LeaseClass: s.Class}
			switch {
			case i == 0:
				hold = NewHold(s.Sent.duration(), s.At.duration(), grant)
			case s.Op == "pong":
				pong := &pb.Pong{ValidFor: s.ValidFor.proto()}
				for _, c := range s.Classes {
					pong.Classes = append(pong.Classes, &pb.LeaseClassValidity{
						LeaseClass: c.Class, ValidFor: c.ValidFor.proto(), SafetyMargin: c.Margin.proto()})
				}
				hold.Pong(s.Sent.duration(), s.At.duration(), pong)
			default:
				hold.Regrant(s.Sent.duration(), s.At.duration(), grant)
			}
			expect(t, hold.Until(), s.Until)
		}
	})
}

func TestSessions(t *testing.T) {
	each(t, "sessions", func(t *testing.T, v vector) {
		session := NewSession(v.Sent.duration(), v.TTL.duration(), v.Grace.duration(), v.Margin.duration())
		expect(t, session.Until(), v.Until)
		for _, pong := range v.Pongs {
			session.Pong(pong.Sent.duration(), pong.At.duration())
			expect(t, session.Until(), pong.Until)
		}
	})
}

func TestPingIntervals(t *testing.T) {
	each(t, "ping_intervals", func(t *testing.T, v vector) {
		expect(t, PingInterval(v.TTL.duration(), v.Shortest.duration(), v.ValidFor.duration()), v.Interval)
	})
}
