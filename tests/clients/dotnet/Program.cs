// SPDX-License-Identifier: Apache-2.0

using System.Reflection;
using Holdfast.Tests;

// The driver and the library's own tests are one program, which saves a compilation. xunit would need NuGet.
if (args is ["child", var scenario, var address]) return await ChildProcess.MainAsync(scenario, address);
if (args is not ["test", var filter]) return new Driver().Run();

var (passed, failed) = (0, 0);
var tests = typeof(TestBase).Assembly.GetTypes().Where(type => type.IsSubclassOf(typeof(TestBase)))
    .SelectMany(type => type.GetMethods(BindingFlags.Public | BindingFlags.Instance | BindingFlags.Static | BindingFlags.DeclaredOnly));
foreach (var test in tests.Where(test => $"{test.DeclaringType}.{test.Name}".Contains(filter)))
{
    try
    {
        await using var fixture = test.IsStatic ? null : await ((TestBase)Activator.CreateInstance(test.DeclaringType!)!).StartAsync();
        // On a thread of its own, because some tests starve the pool.
        await Task.Factory.StartNew(() => test.Invoke(fixture, null) as Task ?? Task.CompletedTask, TaskCreationOptions.LongRunning)
            .Unwrap().WaitAsync(2 * TestBase.Long);
        passed++;
    }
    catch (Exception e)
    {
        Console.WriteLine($"FAILED {test.Name}: {e}");
        failed++;
    }
}
Console.WriteLine($"C#: {passed} passed, {failed} failed");
return failed == 0 && passed > 0 ? 0 : 1;
