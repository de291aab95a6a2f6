// SPDX-License-Identifier: Apache-2.0

using System.Collections.Immutable;
using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.Diagnostics;
using Microsoft.CodeAnalysis.Operations;

namespace Holdfast.Analyzers;

/// <summary>Reports <c>using</c> on the task of an acquire. A task is disposable, so the compiler accepts it, and the block runs without the lock.</summary>
[DiagnosticAnalyzer(LanguageNames.CSharp)]
public sealed class MissingAwaitAnalyzer : DiagnosticAnalyzer
{
    private static readonly DiagnosticDescriptor Rule = new(
        "HF0001", "Await the lock before using it",
        "This code runs without the lock, because 'using' is given a task: add 'await' before the call, or use the synchronous Acquire",
        "Reliability", DiagnosticSeverity.Warning, isEnabledByDefault: true);

    /// <inheritdoc/>
    public override ImmutableArray<DiagnosticDescriptor> SupportedDiagnostics => [Rule];

    /// <inheritdoc/>
    public override void Initialize(AnalysisContext context)
    {
        context.EnableConcurrentExecution();
        // Razor files count as generated.
        context.ConfigureGeneratedCodeAnalysis(GeneratedCodeAnalysisFlags.Analyze | GeneratedCodeAnalysisFlags.ReportDiagnostics);
        context.RegisterOperationAction(Analyze, OperationKind.Using, OperationKind.UsingDeclaration);
    }

    private static void Analyze(OperationAnalysisContext context)
    {
        var resources = (context.Operation as IUsingOperation)?.Resources ?? ((IUsingDeclarationOperation)context.Operation).DeclarationGroup;
        var values = resources is IVariableDeclarationGroupOperation group
            ? group.Declarations.SelectMany(declaration => declaration.Declarators).Select(declarator => declarator.Initializer?.Value)
            : [resources];
        foreach (var value in values.Where(IsTaskOfLock)) context.ReportDiagnostic(Diagnostic.Create(Rule, value!.Syntax.GetLocation()));
    }

    private static bool IsTaskOfLock(IOperation? value) => value switch
    {
        IConversionOperation conversion => IsTaskOfLock(conversion.Operand),
        { Type: INamedTypeSymbol { Name: "Task", TypeArguments: [{ Name: "ILockHandle" or "ISessionlessLock" } result] } } =>
            result.ContainingNamespace is { Name: "Holdfast", ContainingNamespace.IsGlobalNamespace: true },
        _ => false,
    };
}
