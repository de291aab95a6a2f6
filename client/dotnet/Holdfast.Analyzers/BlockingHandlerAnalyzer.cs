// SPDX-License-Identifier: Apache-2.0

using System.Collections.Immutable;
using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.Diagnostics;
using Microsoft.CodeAnalysis.Operations;

namespace Holdfast.Analyzers;

/// <summary>Reports a synchronous acquire in an ASP.NET Core handler. In a burst, its response waits for the thread pool behind all other requests.</summary>
[DiagnosticAnalyzer(LanguageNames.CSharp)]
public sealed class BlockingHandlerAnalyzer : DiagnosticAnalyzer
{
    private static readonly DiagnosticDescriptor Rule = new(
        "HF0003", "Acquire asynchronously in a request handler",
        "'{0}' blocks a pool thread while its response needs one, so a burst of requests can time out on free keys: await '{0}Async'",
        "Reliability", DiagnosticSeverity.Warning, isEnabledByDefault: true);

    /// <inheritdoc/>
    public override ImmutableArray<DiagnosticDescriptor> SupportedDiagnostics => [Rule];

    /// <inheritdoc/>
    public override void Initialize(AnalysisContext context)
    {
        context.EnableConcurrentExecution();
        context.ConfigureGeneratedCodeAnalysis(GeneratedCodeAnalysisFlags.Analyze | GeneratedCodeAnalysisFlags.ReportDiagnostics);
        context.RegisterOperationAction(Analyze, OperationKind.Invocation);
    }

    private static void Analyze(OperationAnalysisContext context)
    {
        var call = (IInvocationOperation)context.Operation;
        if (call.TargetMethod is { ContainingType.Name: "BlockingExtensions" } method && method.IsInHoldfast()
            && (IsInEndpoint(call) || IsHandler(context.ContainingSymbol)))
        {
            context.ReportDiagnostic(Diagnostic.Create(Rule, call.Syntax.GetLocation(), method.Name));
        }
    }

    // A function that is given to MapGet, Use and the like.
    private static bool IsInEndpoint(IOperation operation) => operation.Parent switch
    {
        null => false,
        IArgumentOperation { Parent: IInvocationOperation call } when IsInAspNetCore(call.TargetMethod) && operation.DescendantsAndSelf().Any(IsFunction) => true,
        var parent => IsInEndpoint(parent),
    };

    private static bool IsFunction(IOperation operation) => operation is IAnonymousFunctionOperation;

    private static bool IsHandler(ISymbol member)
    {
        for (var type = member.ContainingType; type is not null; type = type.BaseType)
        {
            if (type.Name is "ControllerBase" or "PageModel" or "Hub" && IsInAspNetCore(type)) return true;
        }
        return member is IMethodSymbol method && method.Parameters.Any(parameter => parameter.Type.Name == "HttpContext" && IsInAspNetCore(parameter.Type));
    }

    private static bool IsInAspNetCore(ISymbol symbol) =>
        symbol.ContainingNamespace.ToDisplayString().StartsWith("Microsoft.AspNetCore.", StringComparison.Ordinal);
}
