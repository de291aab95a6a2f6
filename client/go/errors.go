// SPDX-License-Identifier: Apache-2.0

package holdfast

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	pb "holdfast.example/holdfast/api/v1"
)

// Kinds of errors, for [errors.Is].
var (
	// ErrBusy means that another owner held the lock for the whole wait.
	ErrBusy = errors.New("holdfast: lock is busy")
	// ErrDeadlock is an ErrBusy for a wait that would have closed a cycle of owners.
	ErrDeadlock = fmt.Errorf("%w: deadlock", ErrBusy)
	// ErrSelfWait means that the caller would have waited for a lock that it holds.
	ErrSelfWait = errors.New("holdfast: waiting for own lock")
	// ErrLost matches every [LostError].
	ErrLost = errors.New("holdfast: lock lost")
	// ErrReleased is the state of a lock after [Lock.Release].
	ErrReleased = errors.New("holdfast: lock released")
	// ErrClosed means that the client was closed.
	ErrClosed = errors.New("holdfast: client closed")
	// ErrUnavailable means that no daemon, or no store, could serve the request in time.
	ErrUnavailable = errors.New("holdfast: unavailable")
	// ErrInvalidArgument means that the request or the configuration is wrong.
	ErrInvalidArgument = errors.New("holdfast: invalid argument")
	// ErrUnauthenticated means that the credentials are missing or were rejected.
	ErrUnauthenticated = errors.New("holdfast: unauthenticated")
	// ErrPermissionDenied means that the access policy forbids the request.
	ErrPermissionDenied = errors.New("holdfast: permission denied")
	// ErrResourceExhausted means that a limit was reached. See the RetryAfter field of [Error].
	ErrResourceExhausted = errors.New("holdfast: resource exhausted")

	errFailed = errors.New("holdfast: request failed")
)

// Error is a failure reported by the daemon or by gRPC. It wraps one of the kinds of errors.
type Error struct {
	Code       codes.Code
	Reason     pb.ErrorReason
	Field      string // the field, limit or feature concerned, if any
	Message    string
	RetryAfter time.Duration // zero if unknown
}

func (e *Error) Error() string { return e.Unwrap().Error() + ": " + e.Message }

func (e *Error) Unwrap() error {
	switch e.Reason {
	case pb.ErrorReason_ERROR_REASON_UPGRADE_REFUSED:
		return ErrSelfWait
	case pb.ErrorReason_ERROR_REASON_LIMIT_MISMATCH, pb.ErrorReason_ERROR_REASON_MODE_MISMATCH:
		return ErrInvalidArgument
	}
	if e.endsSession() {
		return ErrUnavailable
	}
	switch e.Code {
	case codes.InvalidArgument:
		return ErrInvalidArgument
	case codes.Unauthenticated:
		return ErrUnauthenticated
	case codes.PermissionDenied:
		return ErrPermissionDenied
	case codes.ResourceExhausted:
		return ErrResourceExhausted
	case codes.Unavailable, codes.DeadlineExceeded, codes.Aborted, codes.Canceled:
		return ErrUnavailable
	}
	return errFailed
}

// endsSession reports whether no daemon will serve the session again.
func (e *Error) endsSession() bool {
	switch e.Reason {
	case pb.ErrorReason_ERROR_REASON_SESSION_NOT_FOUND, pb.ErrorReason_ERROR_REASON_SESSION_EXPIRED,
		pb.ErrorReason_ERROR_REASON_SESSION_CLOSED, pb.ErrorReason_ERROR_REASON_TAKEN_OVER:
		return true
	}
	return false
}

// allowsResume reports whether a session outlives a stream that ended so, after or before its `opened`.
func (e *Error) allowsResume(opened bool) bool {
	switch e.Reason {
	case pb.ErrorReason_ERROR_REASON_UNSPECIFIED, // proxies end streams with many statuses
		pb.ErrorReason_ERROR_REASON_SLOW_READER, pb.ErrorReason_ERROR_REASON_LIMIT_REACHED:
		return true
	}
	if e.endsSession() || errors.Is(e, ErrInvalidArgument) {
		return false
	}
	return !opened || errors.Is(e, ErrUnavailable) || errors.Is(e, ErrUnauthenticated)
}

func (e *Error) holdIsGone() bool {
	return e.Reason == pb.ErrorReason_ERROR_REASON_LEASE_EXPIRED || e.Reason == pb.ErrorReason_ERROR_REASON_NOT_OWNER
}

// ownerHoldsKey reports whether an acquire was refused because its owner holds the key in another mode,
// or by a hold that is lost but not over yet.
func (e *Error) ownerHoldsKey() bool {
	switch e.Reason {
	case pb.ErrorReason_ERROR_REASON_UPGRADE_REFUSED, pb.ErrorReason_ERROR_REASON_MODE_MISMATCH,
		pb.ErrorReason_ERROR_REASON_LEASE_EXPIRED:
		return true
	}
	return false
}

func missedStore(e *pb.Error) bool {
	return e.GetReason() == pb.ErrorReason_ERROR_REASON_STORE_UNREACHABLE || e.GetReason() == pb.ErrorReason_ERROR_REASON_STORE_REFUSED
}

// preferRefusal returns the latest failure, unless only the earlier one came from a daemon, which says more.
func preferRefusal(earlier, latest error) error {
	refusal := func(err error) bool {
		e, ok := errors.AsType[*Error](err)
		return ok && e.Reason != pb.ErrorReason_ERROR_REASON_UNSPECIFIED
	}
	if refusal(earlier) && !refusal(latest) {
		return earlier
	}
	return latest
}

func daemonError(e *pb.Error) *Error {
	return &Error{codes.Code(e.GetCode()), e.GetReason(), e.GetField(), e.GetMessage(), e.GetRetryAfter().AsDuration()}
}

func rpcError(err error, trailer metadata.MD) *Error {
	if values := trailer.Get("holdfast-error-bin"); len(values) > 0 {
		var detail pb.Error
		if proto.Unmarshal([]byte(values[0]), &detail) == nil {
			return daemonError(&detail)
		}
	}
	if errors.Is(err, io.EOF) {
		return &Error{Code: codes.Unavailable, Message: "the daemon ended the stream"}
	}
	s := status.Convert(err)
	if s.Code() == codes.Internal || s.Code() == codes.Unknown { // a reset stream, for example
		return &Error{Code: codes.Unavailable, Message: s.Message()}
	}
	return &Error{Code: s.Code(), Message: s.Message()}
}

func busyError(key string, reason pb.NotAcquiredReason, holders []*pb.Holder) error {
	if reason == pb.NotAcquiredReason_NOT_ACQUIRED_REASON_DEADLOCK {
		return fmt.Errorf("%w on %q", ErrDeadlock, key)
	}
	if len(holders) == 0 {
		return fmt.Errorf("%w: %q", ErrBusy, key)
	}
	holder := holders[0]
	return fmt.Errorf("%w: %q is held by %q%s", ErrBusy, key, cmp.Or(holder.GetNote(), holder.GetOwnerFingerprint()), clientText(holder.GetClient()))
}

// clientText continues a busy error with the holder's client, if the daemon knows it.
func clientText(client *pb.ClientInfo) string {
	if client.GetHost() == "" {
		return ""
	}
	text := fmt.Sprintf(", client %q on %s", client.GetName(), client.GetHost())
	if client.GetPid() != 0 {
		text += fmt.Sprintf(", pid %d", client.GetPid())
	}
	return fmt.Sprintf("%s, identity %s, daemon %s", text, client.GetPrincipal(), client.GetDaemonId())
}

// LossReason says why a lock was lost. A newer daemon can send others than those below.
type LossReason string

// Reasons for losing a lock.
const (
	LossLeaseExpired  LossReason = "LEASE_EXPIRED"
	LossMaxHold       LossReason = "MAX_HOLD"
	LossForced        LossReason = "FORCED"
	LossStoreLostIt   LossReason = "STORE_LOST_IT"
	LossTakenOver     LossReason = "TAKEN_OVER"
	LossFeedMissed    LossReason = "FEED_MISSED"
	LossSessionClosed LossReason = "SESSION_CLOSED"
	LossDrained       LossReason = "DRAINED"
	LossOtherStore    LossReason = "OTHER_STORE"
)

func lossReason(reason pb.LossReason) LossReason {
	return LossReason(strings.TrimPrefix(reason.String(), "LOSS_REASON_"))
}

// LostError reports that a lock ended without being released. Another owner may hold it now.
type LostError struct {
	Key    string
	Reason LossReason
	detail string
	closed bool // the client was closed
}

func (e *LostError) Error() string {
	text := fmt.Sprintf("%v: %q: %s", ErrLost, e.Key, e.Reason)
	if e.Reason == LossMaxHold {
		return text + " (it reached its max hold, 3 minutes by default; see WithMaxHold)"
	}
	if e.Reason == LossOtherStore {
		return text + " (the session resumed at a daemon on another store; all of a client's daemons must share one store)"
	}
	if e.detail != "" {
		return text + " (" + e.detail + ")"
	}
	return text
}

func (e *LostError) Unwrap() error { return ErrLost }

// Is lets the loss also match [ErrClosed] if closing the client caused it.
func (e *LostError) Is(target error) bool { return e.closed && target == ErrClosed }
