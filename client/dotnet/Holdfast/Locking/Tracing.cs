// SPDX-License-Identifier: Apache-2.0

using System.Diagnostics;
using Holdfast.Sessions;

namespace Holdfast.Locking;

internal static class Tracing
{
    public const string SourceName = "Holdfast", Token = "holdfast.fencing_token";

    private static readonly ActivitySource Source = new(SourceName, typeof(Tracing).Assembly.GetName().Version?.ToString(3));

    public static Activity? Start(string name, LockRequest request) => Source.StartActivity(name)
        ?.SetTag("holdfast.key", string.Join(',', request.Keys))
        .SetTag("holdfast.mode", request.Mode.ToString().ToLowerInvariant());

    /// <summary>Records an acquire's token, or null if the key was busy.</summary>
    public static void Acquired(this Activity activity, long? token) =>
        activity.SetTag("holdfast.acquired", token is not null).SetTag(Token, token);

    public static void Failed(this Activity activity, Exception error) =>
        activity.SetStatus(ActivityStatusCode.Error, error.Message).SetTag("error.type", error.GetType().FullName);
}
