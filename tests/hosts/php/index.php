<?php

// SPDX-License-Identifier: Apache-2.0

declare(strict_types=1);

use Holdfast\Hold;

require __DIR__ . '/../../../examples/php/Hold.php';

if ($_SERVER['REQUEST_URI'] === '/ready') {
    exit;
}

$hold = Hold::acquire('counter', wait: 50) ?? throw new RuntimeException('the counter is still locked');
try {
    $counter = getenv('COUNTER_URL');
    $value = (int) file_get_contents($counter) + 1;
    if ($_SERVER['REQUEST_URI'] === '/fatal') {
        str_repeat('x', 1 << 30); // exceeds memory_limit
    }
    if (!$hold->isHeld()) {
        throw new RuntimeException('the lock was lost');
    }
    $post = stream_context_create(['http' => ['method' => 'POST']]);
    file_get_contents("$counter?value=$value&token=$hold->token", context: $post);
} finally {
    $hold->release();
}
