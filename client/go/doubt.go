// SPDX-License-Identifier: Apache-2.0

package holdfast

import (
	"fmt"
	"os"
	"slices"
	"time"

	pb "holdfast.example/holdfast/api/v1"
)

const (
	maxListedHolders = 16                    // in a busy response
	clockSlack       = 20 * time.Millisecond // the store rounds a hold's age, on a clock of its own
)

var errOwnGrant = fmt.Errorf("%w: an outage interrupted an earlier attempt, whose grant may still hold the key", ErrUnavailable)

// doubt is the first attempt of an acquire whose outcome is unknown. The store may have granted it.
// The zero value means that there is none.
type doubt struct {
	begun     time.Duration
	commandID string
}

// mayExplain reports whether the call may have found the key busy only because of that grant.
func (d doubt) mayExplain(c *call, reply *pb.SessionReply, known map[string]*hold, now time.Duration) bool {
	if d.commandID == "" || d.commandID == c.commandID { // any daemon returns the grant to the same command
		return false
	}
	one, all := reply.GetAcquire(), reply.GetAcquireAll()
	holders := slices.Concat(one.GetHolders(), all.GetHolders())
	if one.GetHoldersHidden() || all.GetHoldersHidden() || len(holders) >= maxListedHolders {
		return true
	}
	return slices.ContainsFunc(holders, func(h *pb.Holder) bool {
		pid := int(h.GetClient().GetPid())
		return known[h.GetHoldId()] == nil && (pid == 0 || pid == os.Getpid()) &&
			h.GetHeldFor() != nil && h.GetHeldFor().AsDuration() <= now-d.begun+clockSlack
	})
}
