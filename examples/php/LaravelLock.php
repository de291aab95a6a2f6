<?php

// SPDX-License-Identifier: Apache-2.0

declare(strict_types=1);

namespace Holdfast;

use Illuminate\Cache\Lock;
use Illuminate\Contracts\Cache\LockTimeoutException;
use RuntimeException;

/**
 * Takes the place of Cache::lock($name, $seconds). The lock ends with its process or request, so it
 * cannot be restored in another one.
 */
final class LaravelLock extends Lock
{
    // Finite, because a child process that has inherited the connection can keep a dead worker's lock.
    private const DEFAULT_MAX_HOLD = '24h';

    private ?Hold $hold = null;

    /**
     * @param int $seconds the max hold; 0 is 24 hours
     * @param array<string, mixed> $fields further fields of the request, such as ['namespace' => 'shop']
     */
    public function __construct(string $name, int $seconds = 0, private readonly array $fields = [])
    {
        parent::__construct($name, $seconds);
    }

    /** The hold of an acquired lock, which has its fencing token and isHeld(). */
    public function hold(): ?Hold
    {
        return $this->hold;
    }

    public function acquire(): bool
    {
        return $this->acquireWithin(0);
    }

    /**
     * @param callable|null $callback
     * @throws RuntimeException with the code 410 if the lock ended before the callback did
     */
    public function get(mixed $callback = null): mixed
    {
        return $this->acquire() ? $this->run($callback) : false;
    }

    /**
     * Waits in the daemon's queue, where Laravel's own locks poll.
     *
     * @param int|float $seconds
     * @param callable|null $callback
     * @throws RuntimeException as get() does
     */
    public function block(mixed $seconds, mixed $callback = null): mixed
    {
        return $this->acquireWithin((float) $seconds) ? $this->run($callback) : throw new LockTimeoutException();
    }

    public function release(): bool
    {
        [$hold, $this->hold] = [$this->hold, null];
        return $hold?->release() ?? false;
    }

    /** Another holder's key is free once that holder has released it, or its lease has ended. */
    public function forceRelease(): void
    {
        if (!$this->release()) {
            Hold::forceRelease($this->name, array_intersect_key($this->fields, ['namespace' => true]));
        }
    }

    protected function getCurrentOwner(): ?string
    {
        return $this->hold?->isHeld() ? $this->owner : null;
    }

    private function run(mixed $callback): mixed
    {
        if (!is_callable($callback)) {
            return true;
        }
        $hold = $this->hold; // the callback may release it
        try {
            $result = $callback();
        } finally {
            $this->release();
        }
        return $hold->release() ? $result : throw new RuntimeException("Holdfast: lost the lock '$this->name'", 410);
    }

    private function acquireWithin(float $wait): bool
    {
        if ($this->hold !== null && !$this->hold->isHeld()) {
            $this->release();
        }
        $maxHold = $this->seconds > 0 ? "{$this->seconds}s" : self::DEFAULT_MAX_HOLD;
        $hold = Hold::acquire($this->name, $wait, ['max_hold' => $maxHold] + $this->fields);
        $this->hold = $hold ?? $this->hold;
        return $hold !== null;
    }
}
