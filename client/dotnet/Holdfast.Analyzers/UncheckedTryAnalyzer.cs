// SPDX-License-Identifier: Apache-2.0

using System.Collections.Immutable;
using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.Diagnostics;
using Microsoft.CodeAnalysis.Operations;

namespace Holdfast.Analyzers;

/// <summary>Reports a try-acquire whose result is never read. <c>using</c> accepts null, so the code also runs if the lock is busy.</summary>
[DiagnosticAnalyzer(LanguageNames.CSharp)]
public sealed class UncheckedTryAnalyzer : DiagnosticAnalyzer
{
    private static readonly DiagnosticDescriptor Rule = new(
        "HF0002", "Check the result of a try-acquire",
        "This code also runs if the lock is busy, because the result of '{0}' is not checked for null: check it, or use an acquire that throws",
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
        var method = call.TargetMethod;
        if (!method.Name.StartsWith("TryAcquire", StringComparison.Ordinal) || !method.IsInHoldfast()) return;
        var (consumer, isHandle) = (call.Parent, !method.Name.EndsWith("Async", StringComparison.Ordinal));
        for (; consumer is IAwaitOperation or IConversionOperation or IInvocationOperation { TargetMethod.Name: "ConfigureAwait" }; consumer = consumer.Parent)
        {
            isHandle |= consumer is IAwaitOperation;
        }
        if (isHandle && Ignores(consumer)) context.ReportDiagnostic(Diagnostic.Create(Rule, call.Syntax.GetLocation(), method.Name));
    }

    private static bool Ignores(IOperation? consumer) => consumer switch
    {
        IUsingOperation or IExpressionStatementOperation => true,
        IVariableInitializerOperation { Parent: IVariableDeclaratorOperation declarator } =>
            declarator.InSameMember<ILocalReferenceOperation>().Where(use => use.RefersTo(declarator.Symbol)).All(Operations.OnlyDisposes),
        _ => false,
    };
}
