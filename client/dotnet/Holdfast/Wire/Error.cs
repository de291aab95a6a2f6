// SPDX-License-Identifier: Apache-2.0

namespace Holdfast.Wire;

internal enum StatusCode
{
    Ok, Cancelled, Unknown, InvalidArgument, DeadlineExceeded, NotFound, AlreadyExists, PermissionDenied, ResourceExhausted,
    FailedPrecondition, Aborted, OutOfRange, Unimplemented, Internal, Unavailable, DataLoss, Unauthenticated,
}

/// <summary>A failure as a value, whether the daemon, the transport or the library found it.</summary>
internal sealed partial class Error
{
    public static readonly Error NoResponse = Unavailable("the daemon did not respond");
    public static readonly Error Closed = new() { Message = "the Holdfast client is closed" };

    public StatusCode Status => (StatusCode)Code;

    public bool IsTlsFailure { get; private init; }

    /// <summary>No daemon will serve the session again.</summary>
    public bool EndsSession =>
        Reason is ErrorReason.SessionNotFound or ErrorReason.SessionExpired or ErrorReason.SessionClosed or ErrorReason.TakenOver;

    public bool IsUnavailable => EndsSession
        || Status is StatusCode.Unavailable or StatusCode.DeadlineExceeded or StatusCode.Aborted or StatusCode.Cancelled
        || (Reason == ErrorReason.Unspecified && Status is StatusCode.Internal or StatusCode.Unknown);

    public bool HoldIsGone => Reason is ErrorReason.LeaseExpired or ErrorReason.NotOwner;

    public static Error Unavailable(string message) => new() { Code = (int)StatusCode.Unavailable, Message = message };

    public static Error TlsFailure(string message) => new() { Code = (int)StatusCode.Unavailable, Message = message, IsTlsFailure = true };

    /// <summary>The one of two outages to report: a daemon's refusal says more than another's absence.</summary>
    public Error Or(Error? earlier) => Reason == ErrorReason.Unspecified && earlier is { Reason: not ErrorReason.Unspecified } ? earlier : this;

    /// <summary>Whether a session outlives a stream that ended with this error, after or before its <c>opened</c>.</summary>
    public bool AllowsResume(bool opened) => Reason is ErrorReason.Unspecified or ErrorReason.SlowReader or ErrorReason.LimitReached
        || (!EndsSession && Status != StatusCode.InvalidArgument && (!opened || IsUnavailable || Status == StatusCode.Unauthenticated));

    public Exception ToException() => this switch
    {
        _ when this == Closed => new ObjectDisposedException(null, Message),
        { IsUnavailable: true } => new HoldfastUnavailableException(Message),
        { Reason: ErrorReason.UpgradeRefused } => new SelfWaitException(Message),
        { Reason: ErrorReason.LimitMismatch or ErrorReason.ModeMismatch } => new ArgumentException(Message),
        { Status: StatusCode.InvalidArgument } => new ArgumentException(Message),
        { Status: StatusCode.Unauthenticated } => new UnauthenticatedException(Message),
        { Status: StatusCode.PermissionDenied } => new PermissionDeniedException(Message),
        { Status: StatusCode.ResourceExhausted } => new ResourceExhaustedException(Message, RetryAfter),
        _ => new HoldfastException(Message),
    };
}
