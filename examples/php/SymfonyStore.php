<?php

// SPDX-License-Identifier: Apache-2.0

declare(strict_types=1);

namespace Holdfast;

use Symfony\Component\Lock\BlockingStoreInterface;
use Symfony\Component\Lock\Exception\LockConflictedException;
use Symfony\Component\Lock\Key;

/**
 * A store for Symfony Lock. A lock ends with its process or request, and its TTL is the max hold.
 * Read locks are exclusive, and a key cannot be serialized.
 */
final class SymfonyStore implements BlockingStoreInterface
{
    private const WAIT_SECONDS = 3600;

    /**
     * @param float $initialTtl the max hold until Symfony sets the lock's TTL, and of a lock without one
     * @param array<string, mixed> $fields further fields of each request, such as ['namespace' => 'shop']
     */
    public function __construct(private readonly float $initialTtl = 300.0, private readonly array $fields = [])
    {
    }

    /** The hold of an acquired key, which has its fencing token. */
    public static function holdOf(Key $key): ?Hold
    {
        return $key->hasState(self::class) ? $key->getState(self::class) : null;
    }

    public function save(Key $key): void
    {
        if (!$this->acquire($key, 0)) {
            throw new LockConflictedException();
        }
    }

    public function waitAndSave(Key $key): void
    {
        while (!$this->acquire($key, self::WAIT_SECONDS)) {
            continue;
        }
    }

    public function putOffExpiration(Key $key, float $ttl): void
    {
        $hold = self::holdOf($key);
        if (!$hold?->setMaxHold($ttl)) {
            throw new LockConflictedException();
        }
        $key->reduceLifetime($hold->remainingMaxHold());
    }

    public function exists(Key $key): bool
    {
        return self::holdOf($key)?->isHeld() ?? false;
    }

    public function delete(Key $key): void
    {
        self::holdOf($key)?->release();
        $key->removeState(self::class);
    }

    private function acquire(Key $key, float $wait): bool
    {
        if (!$this->exists($key)) {
            $this->delete($key);
            $fields = ['max_hold' => sprintf('%.3Fs', $this->initialTtl)] + $this->fields;
            $hold = Hold::acquire((string) $key, $wait, $fields);
            if ($hold === null) {
                return false;
            }
            $key->setState(self::class, $hold);
            $key->markUnserializable();
        }
        $key->reduceLifetime(self::holdOf($key)->remainingMaxHold());
        return true;
    }
}
