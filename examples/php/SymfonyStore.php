<?php

// SPDX-License-Identifier: Apache-2.0

declare(strict_types=1);

namespace Holdfast;

use Symfony\Component\Lock\BlockingStoreInterface;
use Symfony\Component\Lock\Exception\LockConflictedException;
use Symfony\Component\Lock\Exception\LockReleasingException;
use Symfony\Component\Lock\Key;
use Symfony\Component\Lock\Lock;

/**
 * A store for Symfony Lock. A lock ends with its process or request, and its TTL is the max hold.
 * Read locks are exclusive, and a key cannot be serialized.
 */
final class SymfonyStore implements BlockingStoreInterface
{
    private const WAIT_SECONDS = 3600;
    private const LOSS_REPORTED = self::class . '::lossReported';

    /**
     * @param float $initialTtl the max hold until Symfony sets the lock's TTL, and of a lock without one
     * @param array<string, mixed> $fields further fields of each request, such as ['namespace' => 'shop']
     */
    public function __construct(private readonly float $initialTtl = 300.0, private readonly array $fields = [])
    {
    }

    /** Like LockFactory::createLock(), which tells a store the TTL only after the grant. */
    public function createLock(string $resource, ?float $ttl = 300.0, bool $autoRelease = true): Lock
    {
        return new Lock(new Key($resource), new self($ttl ?: $this->initialTtl, $this->fields), $ttl, $autoRelease);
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
        try {
            $hold?->setMaxHold($ttl);
        } finally {
            $key->reduceLifetime(min($ttl, $hold?->remainingMaxHold() ?? 0)); // Symfony has just reset it
        }
        if (!$this->exists($key)) {
            throw new LockConflictedException();
        }
    }

    public function exists(Key $key): bool
    {
        $held = self::holdOf($key)?->isHeld();
        if ($held === false) {
            $key->reduceLifetime(0);
            $key->setState(self::LOSS_REPORTED, true);
        }
        return $held ?? false;
    }

    /** @throws LockReleasingException if the lock had ended, and no other call has reported that */
    public function delete(Key $key): void
    {
        $isNewLoss = self::holdOf($key)?->release() === false && !$key->hasState(self::LOSS_REPORTED);
        $key->removeState(self::class);
        $key->removeState(self::LOSS_REPORTED);
        if ($isNewLoss) {
            $key->reduceLifetime(0);
            throw new LockReleasingException("Holdfast: lost the lock '$key'", 410);
        }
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
            $key->resetLifetime();
        }
        $key->reduceLifetime(self::holdOf($key)->remainingMaxHold());
        return true;
    }
}
