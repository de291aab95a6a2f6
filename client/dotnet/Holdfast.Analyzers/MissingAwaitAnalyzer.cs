// SPDX-License-Identifier: Apache-2.0

using System.Collections.Immutable;
using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.Diagnostics;
using Microsoft.CodeAnalysis.Operations;

namespace Holdfast.Analyzers;

/// <summary>
/// Reports <c>using</c> or <c>Dispose</c> on the task of an acquire, and a null check on the task of a try-acquire. The compiler accepts both,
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
        context.RegisterOperationAction(AnalyzeDispose, OperationKind.VariableDeclarator);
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
            IIsPatternOperation test when IsNullTest(test.Pattern) => test.Value,
            IBinaryOperation { RightOperand.ConstantValue: { HasValue: true, Value: null } } comparison => comparison.LeftOperand,
            _ => null,
        };
        if (IsTaskOfLock(value) && IsTryAcquire(value)) context.ReportDiagnostic(Diagnostic.Create(Rule, value!.Syntax.GetLocation(), "the null check"));
    }

    private static void AnalyzeDispose(OperationAnalysisContext context)
    {
        var declarator = (IVariableDeclaratorOperation)context.Operation;
        if (declarator.Initializer?.Value is not { } value || !IsTaskOfLock(value)) return;
        var uses = declarator.InSameMember<ILocalReferenceOperation>().Where(use => use.RefersTo(declarator.Symbol)).ToList();
        if (uses.Count > 0 && uses.TrueForAll(Operations.OnlyDisposes)) context.ReportDiagnostic(Diagnostic.Create(Rule, value.Syntax.GetLocation(), "'Dispose'"));
    }

    private static bool IsNullTest(IPatternOperation pattern) => pattern switch
    {
        INegatedPatternOperation negated => IsNullTest(negated.Pattern),
        _ => pattern is IConstantPatternOperation or IRecursivePatternOperation { PropertySubpatterns: [], DeconstructionSubpatterns: [] },
    };

    // Any other task may well be null.
    private static bool IsTryAcquire(IOperation? value) => value switch
    {
        IConversionOperation conversion => IsTryAcquire(conversion.Operand),
        IInvocationOperation call => call.TargetMethod.Name.StartsWith("TryAcquire", StringComparison.Ordinal),
        ILocalReferenceOperation { Local: var local } =>
            !value.InSameMember<IAssignmentOperation>().Any(assignment => assignment.Target.RefersTo(local))
            && value.InSameMember<IVariableDeclaratorOperation>().Any(declarator =>
                SymbolEqualityComparer.Default.Equals(declarator.Symbol, local) && declarator.Initializer?.Value is IInvocationOperation call && IsTryAcquire(call)),
        _ => false,
    };

    private static bool IsAwaited(IVariableDeclaratorOperation declarator) =>
        declarator.InSameMember<IAwaitOperation>().Any(awaited => awaited.Descendants().Any(part => part.RefersTo(declarator.Symbol)));

    private static bool IsTaskOfLock(IOperation? value) => value switch
    {
        IConversionOperation conversion => IsTaskOfLock(conversion.Operand),
        { Type: INamedTypeSymbol { Name: "Task", TypeArguments: [{ Name: "ILockHandle" or "ISessionlessLock" } result] } } => result.IsInHoldfast(),
        _ => false,
    };
}
