// SPDX-License-Identifier: Apache-2.0

using OrderService;

var builder = WebApplication.CreateBuilder(args);
builder.Services.AddHoldfast();
builder.Services.AddHealthChecks().AddHoldfast();
builder.Services.AddSingleton<IOrders>(new FileOrders(builder.Configuration["Orders"] ?? throw new ArgumentException("Set --Orders to a folder.")));

var app = builder.Build();
app.MapHealthChecks("/ready");
app.MapPost("/orders/{id:long}", OrderEndpoint.SubmitAsync);
app.Run();
