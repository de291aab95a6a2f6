// SPDX-License-Identifier: Apache-2.0

package holdfast

import (
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "holdfast.example/holdfast/api/v1"
)

const (
	resumeFeature = "resume"
	detachFeature = "detach"
	healthFeature = "health"
	// A daemon with neither feature accepts a moving session only with a grace. This is the shortest.
	fallbackGrace = 2 * time.Second
)

// terms say how a session behaves until its next `opened`.
type terms struct {
	survivesBreak bool
	canDetach     bool
	direct        bool // the daemon watches this process
	ttl, grace    time.Duration
}

// requestTerms returns what a stream asks for. The process may be nil.
func requestTerms(config Config, process *pb.ClientProcess, resuming bool) *pb.SessionOpen {
	open := &pb.SessionOpen{Protocol: 1, ClientName: config.Name, Ttl: durationpb.New(max(config.TTL, 0))}
	if grace := requestedGrace(config, resuming); grace > 0 {
		open.ReconnectGrace = durationpb.New(grace)
	}
	if config.ReleaseOnDisconnect {
		open.Features = []string{detachFeature}
	} else if config.ReconnectGrace == 0 {
		open.Features, open.Process = []string{resumeFeature, detachFeature}, process
	}
	open.Features = append(open.Features, healthFeature)
	return open
}

func requestedGrace(config Config, resuming bool) time.Duration {
	if config.ReconnectGrace == 0 && resuming {
		return fallbackGrace
	}
	return config.ReconnectGrace
}

func grantedTerms(config Config, opened *pb.SessionOpened, resumed bool) terms {
	t := terms{ttl: opened.GetTtl().AsDuration()}
	switch features := opened.GetFeatures(); {
	case slices.Contains(features, resumeFeature):
		t.survivesBreak, t.canDetach, t.direct = true, true, opened.GetDirect()
	case slices.Contains(features, detachFeature):
		t.canDetach = true
	default:
		t.grace = requestedGrace(config, resumed)
		t.survivesBreak = t.grace > 0 && t.ttl > 0 // without a TTL, the client cannot tell when a grace began
	}
	return t
}

// outlastsStalls reports whether the daemon renews the holds for as long as this process lives.
func (t terms) outlastsStalls() bool { return t.direct && t.ttl == 0 }
