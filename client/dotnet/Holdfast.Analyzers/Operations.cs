// SPDX-License-Identifier: Apache-2.0

using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.Operations;

namespace Holdfast.Analyzers;

/// <summary>Questions about code that several analyzers ask.</summary>
internal static class Operations
{
    public static bool IsInHoldfast(this ISymbol symbol) => symbol.ContainingNamespace is { Name: "Holdfast", ContainingNamespace.IsGlobalNamespace: true };

    public static bool RefersTo(this IOperation? operation, ILocalSymbol local) =>
        operation is ILocalReferenceOperation reference && SymbolEqualityComparer.Default.Equals(reference.Local, local);

    public static IEnumerable<T> InSameMember<T>(this IOperation operation) =>
        operation.Parent is { } parent ? InSameMember<T>(parent) : operation.Descendants().OfType<T>();

    /// <summary>Whether the reference only disposes its variable, as in <c>x.Dispose()</c> or <c>x?.Dispose()</c>.</summary>
    public static bool OnlyDisposes(this ILocalReferenceOperation reference) =>
        (reference.Parent is IConditionalAccessOperation access ? access.WhenNotNull : reference.Parent)
            is IInvocationOperation { TargetMethod.Name: "Dispose" or "DisposeAsync" };
}
