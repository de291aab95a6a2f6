// SPDX-License-Identifier: Apache-2.0

namespace Holdfast.Wire;

/// <summary>The fields that the requests for one key and for several have in common.</summary>
internal interface IAcquireMessage
{
    string Namespace { set; }
    string Owner { set; }
    string CommandId { set; }
    TimeSpan? Wait { set; }
    TimeSpan? Lease { set; }
    TimeSpan? MaxHold { set; }
    TimeSpan? MinHold { set; }
    TimeSpan? Feed { set; }
    Ordering Ordering { set; }
    string Note { set; }
    string Traceparent { set; }
}

internal sealed partial class AcquireRequest : IAcquireMessage;

internal sealed partial class AcquireAllRequest : IAcquireMessage;
