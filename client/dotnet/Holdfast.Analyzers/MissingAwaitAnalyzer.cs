// SPDX-License-Identifier: Apache-2.0

using System.Collections.Immutable;
using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.Diagnostics;
using Microsoft.CodeAnalysis.Operations;

namespace Holdfast.Analyzers;

/// <summary>
/// Reports <c>using</c> on the task of an acquire, and a null check on the task of a try-acquire. The compiler accepts both,
/// and the code runs without the lock.
/// </summary>
[DiagnosticAnalyzer(LanguageNames.CSharp)]
public sealed class MissingAwaitAnalyzer : DiagnosticAnalyzer
{
    private static readonly DiagnosticDescriptor Rule = new(
        "HF0001", "Await the lock before using it",
        "This code runs without the lock, because {0} is given a task: add 'await' before the call, or use the synchronous call",
        "Reliability", DiagnosticSeverity.Warning, isEnabledByDefault: true);

    /// <inheritdoc/>
    public override ImmutableArray<DiagnosticDescriptor> SupportedDiagnostics => [Rule];

    /// <inheritdoc/>
    public override void Initialize(AnalysisContext context)
    {
        context.EnableConcurrentExecution();
        // Razor files count as generated.
        context.ConfigureGeneratedCodeAnalysis(GeneratedCodeAnalysisFlags.Analyze | GeneratedCodeAnalysisFlags.ReportDiagnostics);
        context.RegisterOperationAction(AnalyzeUsing, OperationKind.Using, OperationKind.UsingDeclaration);
        context.RegisterOperationAction(AnalyzeNullCheck, OperationKind.IsPattern, OperationKind.Binary);
    }

    private static void AnalyzeUsing(OperationAnalysisContext context)
    {
        var resources = (context.Operation as IUsingOperation)?.Resources ?? ((IUsingDeclarationOperation)context.Operation).DeclarationGroup;
        var values = resources is IVariableDeclarationGroupOperation group
            ? group.Declarations.SelectMany(declaration => declaration.Declarators)
                .Where(declarator => !IsAwaited(declarator)).Select(declarator => declarator.Initializer?.Value)
            : [resources];
        foreach (var value in values.Where(IsTaskOfLock)) context.ReportDiagnostic(Diagnostic.Create(Rule, value!.Syntax.GetLocation(), "'using'"));
    }

    private static void AnalyzeNullCheck(OperationAnalysisContext context)
    {
        var value = context.Operation switch
        {
            IIsPatternOperation { Pattern: IConstantPatternOperation or INegatedPatternOperation { Pattern: IConstantPatternOperation } } test => test.Value,
            IBinaryOperation { RightOperand.ConstantValue: { HasValue: true, Value: null } } comparison => comparison.LeftOperand,
            _ => null,
        };
        if (IsTaskOfLock(value) && IsTryAcquire(value)) context.ReportDiagnostic(Diagnostic.Create(Rule, value!.Syntax.GetLocation(), "the null check"));
    }

    // Any other task may well be null.
    private static bool IsTryAcquire(IOperation? value) => value switch
    {
        IConversionOperation conversion => IsTryAcquire(conversion.Operand),
        IInvocationOperation call => call.TargetMethod.Name.StartsWith("TryAcquire", StringComparison.Ordinal),
        ILocalReferenceOperation { Local: var local } =>
            !InSameMember<IAssignmentOperation>(value).Any(assignment => RefersTo(assignment.Target, local))
            && InSameMember<IVariableDeclaratorOperation>(value).Any(declarator =>
                SymbolEqualityComparer.Default.Equals(declarator.Symbol, local) && declarator.Initializer?.Value is IInvocationOperation call && IsTryAcquire(call)),
        _ => false,
    };

    private static bool IsAwaited(IVariableDeclaratorOperation declarator) =>
        InSameMember<IAwaitOperation>(declarator).Any(awaited => awaited.Descendants().Any(part => RefersTo(part, declarator.Symbol)));

    private static bool RefersTo(IOperation operation, ILocalSymbol local) =>
        operation is ILocalReferenceOperation reference && SymbolEqualityComparer.Default.Equals(reference.Local, local);

    private static IEnumerable<T> InSameMember<T>(IOperation operation) =>
        operation.Parent is { } parent ? InSameMember<T>(parent) : operation.Descendants().OfType<T>();

    private static bool IsTaskOfLock(IOperation? value) => value switch
    {
        IConversionOperation conversion => IsTaskOfLock(conversion.Operand),
        { Type: INamedTypeSymbol { Name: "Task", TypeArguments: [{ Name: "ILockHandle" or "ISessionlessLock" } result] } } =>
            result.ContainingNamespace is { Name: "Holdfast", ContainingNamespace.IsGlobalNamespace: true },
        _ => false,
    };
}
