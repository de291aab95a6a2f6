<?php

// SPDX-License-Identifier: Apache-2.0

declare(strict_types=1);

use Holdfast\Hold;

require __DIR__ . '/Hold.php';

$hold = Hold::acquire('report', wait: 30) ?? throw new RuntimeException('the report is still locked');
try {
    // Do the work here, and check the lock before each write.
    if ($hold->isHeld()) {
        echo "writing with token $hold->token\n";
    }
} finally {
    $hold->release();
}
