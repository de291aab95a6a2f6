<?php

// SPDX-License-Identifier: Apache-2.0

declare(strict_types=1);

namespace Holdfast;

use FFI;
use RuntimeException;
use WeakMap;

/**
 * A lock that the daemon renews for this process, through POST /v1/hold. Needs PHP 8.1.
 *
 * HOLDFAST_URL is http://HOST:PORT, https://HOST:PORT or unix:///path. HOLDFAST_TLS_CA and
 * HOLDFAST_AUTH_TOKEN are optional.
 */
final class Hold
{
    private const DEFAULT_URL = 'http://127.0.0.1:7422';
    // In seconds.
    private const CONNECT_TIMEOUT = 5;
    private const RESPONSE_TIMEOUT = 10;
    private const MAX_LINE_INTERVAL = 6;

    /** The fencing token. Pass it to the resource that the lock protects. */
    public readonly int $token;

    /** @var array<int, self>|null the holds that are not yet released or known to be lost */
    private static ?array $open = null;
    /** @var WeakMap<self, object> each hold's handle and idempotency key, where no dump shows them */
    private static WeakMap $secrets;
    /** @var resource|null the open response; null after the release */
    private mixed $stream = null;
    private readonly int $pid;
    private bool $heldUntilRelease = false;
    /** @var array<float> when the grants of the last lease were requested */
    private array $recentGrants = [];
    private string $route;
    private string $unread;
    private float $sent;
    /** The longest validity of a grant, which is about the lease. */
    private float $lease = 0;
    private float $validUntil;
    private float $maxHoldEnd;

    /** @param array<string, mixed> $fields */
    private function __construct(private readonly array $fields)
    {
        $this->pid = getmypid();
        self::$secrets ??= new WeakMap();
        self::$secrets[$this] = (object) ['idempotencyKey' => self::randomKey()];
    }

    /** Releases a lost lock once nothing refers to it. Any other is kept in $open. */
    public function __destruct()
    {
        $this->release();
    }

    /**
     * Returns null if the key is still locked after $wait seconds.
     *
     * @param array<string, mixed> $fields further fields of the request, such as ['max_hold' => '10m']
     * @throws RuntimeException with the HTTP status as its code, or 0 if no daemon has responded
     */
    public static function acquire(string $key, float $wait = 30, array $fields = []): ?self
    {
        $hold = new self(['key' => $key, 'process' => self::process()] + $fields);
        if (!$hold->request($wait, [])) {
            return null;
        }
        if (self::$open === null) {
            // exit and fatal errors skip `finally`, and a PHP-FPM worker outlives them. Registering
            // in two steps puts the release after the application's shutdown functions.
            register_shutdown_function(register_shutdown_function(...), static function (): void {
                array_map(static fn (self $open): bool => $open->release(), self::$open);
            });
        }
        self::$open = array_filter(self::$open ?? [], static fn (self $open): bool => $open->remainingMaxHold() > 0);
        return self::$open[spl_object_id($hold)] = $hold;
    }

    /**
     * Revokes the key's holds. It is free once their holders have released or their leases have ended.
     *
     * @param array<string, mixed> $fields further fields of the request, such as ['note' => 'stuck']
     * @throws RuntimeException as acquire() does. There is no retry, which could hit the next holder.
     */
    public static function forceRelease(string $key, array $fields = []): void
    {
        self::post('force-release', ['key' => $key] + $fields, [], self::RESPONSE_TIMEOUT);
    }

    /** Whether the work may go on. Call it before each write. It blocks, for up to 6 s, only if in doubt. */
    public function isHeld(): bool
    {
        if ($this->stream === null || $this->pid !== getmypid()) {
            return false;
        }
        // After a long pause, the unread lines can all be old.
        $giveUp = self::now() + self::MAX_LINE_INTERVAL;
        while ($this->validUntil > 0) {
            $this->readLines((string) @stream_get_contents($this->stream));
            if (self::now() < $this->validUntil) {
                return true;
            }
            if (feof($this->stream) || self::now() > $giveUp) {
                $this->validUntil = 0;
            } else {
                usleep(20_000);
            }
        }
        unset(self::$open[spl_object_id($this)]);
        return false;
    }

    /** The seconds until the max hold ends the lock. */
    public function remainingMaxHold(): float
    {
        return max(0, $this->maxHoldEnd - self::now());
    }

    /**
     * Moves the end of the max hold to $seconds from now, give or take a tenth of that or of the lease,
     * whichever is less. If the response has ended, a new one takes over. Returns false if the lock is lost.
     *
     * @throws RuntimeException as acquire() does
     */
    public function setMaxHold(float $seconds): bool
    {
        if (!$this->isHeld()) {
            return false;
        }
        // A repeated request joins the lock on its own terms. The one before stays for up to a
        // lease, and the daemon allows 32 at once. So skip small changes, and frequent shortening.
        $this->recentGrants = array_filter($this->recentGrants, fn (float $at) => $at > self::now() - $this->lease);
        $change = $seconds - $this->remainingMaxHold();
        $isSmall = abs($change) <= min($seconds, $this->lease) / 10;
        if (($isSmall || ($change < 0 && count($this->recentGrants) >= 8)) && !feof($this->stream)) {
            return true;
        }
        $before = $this->stream;
        if (!$this->request(0, ['max_hold' => sprintf('%.3Fs', $seconds)])) {
            $this->validUntil = 0;
            if ($this->stream !== $before) {
                $this->release(); // the lock had ended, and this is a new one
            }
        }
        return $this->isHeld();
    }

    /**
     * Returns whether the lock was held until now. It never throws, because the work is done: if no
     * daemon responds within 10 s, it logs that, and the key is free when its lease ends.
     * Further calls return the same.
     */
    public function release(): bool
    {
        if ($this->stream === null) {
            return $this->heldUntilRelease;
        }
        if ($this->pid !== getmypid()) {
            // A forked child must not release, nor end the parent's TLS session when PHP closes the stream.
            $this->withDescriptor(static fn (FFI $libc, int $fd) => $libc->dup2($libc->open('/dev/null', 0), $fd));
            return false;
        }
        $held = $this->isHeld();
        $this->stream = null;
        unset(self::$open[spl_object_id($this)]);
        $idempotencyKey = self::randomKey();
        $attempts = 0;
        try {
            self::retry(self::RESPONSE_TIMEOUT, function () use ($idempotencyKey, &$attempts): void {
                // The daemon that granted is the fastest, but any other can release too.
                $route = $attempts++ === 0 ? $this->route : self::randomKey();
                $headers = ['Idempotency-Key' => $idempotencyKey, 'Holdfast-Route' => $route];
                self::post('release', ['handle' => self::$secrets[$this]->handle], $headers, self::CONNECT_TIMEOUT);
            });
        } catch (RuntimeException $error) {
            if ($error->getCode() === 410) {
                return $this->heldUntilRelease = $held && $attempts > 1; // an earlier attempt may have released it
            }
            error_log("{$error->getMessage()}; '{$this->fields['key']}' stays locked until its lease ends");
        }
        return $this->heldUntilRelease = $held;
    }

    private function __clone()
    {
    }

    /**
     * Returns whether the lock was granted, and without a gap if it was held before.
     *
     * @param array<string, mixed> $changes
     */
    private function request(float $wait, array $changes): bool
    {
        $deadline = self::now() + $wait;
        try {
            return self::retry(max($wait, self::CONNECT_TIMEOUT), function () use ($deadline, $changes): bool {
                $sent = self::now(); // validity counts from the attempt that was answered
                $wait = max(0, $deadline - $sent);
                $fields = ['wait' => sprintf('%.3Fs', $wait)] + $changes + $this->fields;
                $this->route = self::randomKey();
                $secrets = self::$secrets[$this];
                $headers = ['Idempotency-Key' => $secrets->idempotencyKey, 'Holdfast-Route' => $this->route];
                $stream = self::post('hold', $fields, $headers, $wait + self::RESPONSE_TIMEOUT);
                $line = (string) @fgets($stream);
                $grant = json_decode($line);
                if (!isset($grant->handle)) {
                    throw new RuntimeException('Holdfast: the response ended without a grant');
                }
                stream_set_blocking($stream, false);
                [$this->stream, $secrets->handle, $this->sent, $this->unread] = [$stream, $grant->handle, $sent, ''];
                [$this->lease, $this->recentGrants[]] = [max($this->lease, $grant->valid_for_ms / 1000), $sent];
                // F_SETFD, FD_CLOEXEC: a program that this process starts must not keep the lock alive.
                $this->withDescriptor(static fn (FFI $libc, int $fd) => $libc->fcntl($fd, 2, 1));
                $this->maxHoldEnd = $sent + ($grant->elapsed_ms + $grant->max_hold_remaining_ms) / 1000;
                $this->readLines($line);
                return ($this->token ??= $grant->fencing_token) === $grant->fencing_token;
            });
        } catch (RuntimeException $error) {
            return preg_match('/^Holdfast: (BUSY|WAIT_EXPIRED):/', $error->getMessage()) ? false : throw $error;
        }
    }

    /** Calls $use with libc and the response's file descriptor. Does nothing without FFI or Linux's /proc. */
    private function withDescriptor(callable $use): void
    {
        try {
            $libc = FFI::cdef('int fcntl(int, int, ...); int open(const char *, int, ...); int dup2(int, int);');
        } catch (\Error) {
            return;
        }
        $socket = 'socket:[' . fstat($this->stream)['ino'] . ']';
        foreach (@scandir('/proc/self/fd') ?: [] as $fd) {
            if (@readlink("/proc/self/fd/$fd") === $socket) {
                $use($libc, (int) $fd);
            }
        }
    }

    private function readLines(string $text): void
    {
        $lines = explode("\n", $this->unread . $text);
        $this->unread = array_pop($lines);
        foreach (array_map('json_decode', $lines) as $line) {
            if (isset($line->valid_for_ms)) {
                $this->validUntil = $this->sent + ($line->elapsed_ms + $line->valid_for_ms) / 1000;
            } elseif (in_array($line->event ?? null, ['lost', 'released'], true)) {
                $this->validUntil = 0;
            }
        }
    }

    /** Repeats $attempt while a daemon or proxy is unavailable. The last attempt begins after $seconds. */
    private static function retry(float $seconds, callable $attempt): mixed
    {
        $deadline = self::now() + $seconds;
        for ($pause = 20_000;; $pause = min(2 * $pause, 1_000_000)) {
            $isLast = self::now() >= $deadline;
            try {
                return $attempt();
            } catch (RuntimeException $error) {
                if ($isLast || !in_array($error->getCode(), [0, 408, 429, 502, 503, 504], true)) {
                    throw $error;
                }
            }
            usleep(random_int(intdiv($pause, 2), $pause));
        }
    }

    /**
     * @param array<string, mixed> $fields
     * @param array<string, string> $headers
     * @return resource the body of a successful response
     */
    private static function post(string $path, array $fields, array $headers, float $timeout): mixed
    {
        $body = json_encode($fields, JSON_THROW_ON_ERROR);
        [$stream, $head] = self::connect();
        foreach ($headers as $name => $value) {
            $head .= "$name: $value\r\n";
        }
        stream_set_timeout($stream, (int) ceil($timeout)); // whatever default_socket_timeout is
        // HTTP/1.0, so that the response is not chunked.
        @fwrite($stream, "POST /v1/$path HTTP/1.0\r\n$head"
            . "Content-Type: application/json\r\nContent-Length: " . strlen($body) . "\r\n\r\n$body");
        $status = (int) substr((string) @fgets($stream), 9, 3);
        do {
            $header = $status === 0 ? false : @fgets($stream);
        } while ($header !== false && $header !== "\r\n");
        if ($header === false) {
            throw new RuntimeException("Holdfast: no response to /v1/$path");
        }
        if ($status === 200) {
            return $stream;
        }
        $problem = json_decode((string) @fgets($stream));
        $cause = isset($problem->reason) ? "$problem->reason: $problem->detail" : "status $status";
        throw new RuntimeException("Holdfast: $cause", $status);
    }

    /** @return array{resource, string} a connection, and the headers that its request needs */
    private static function connect(): array
    {
        [$scheme, $place] = explode('://', self::url(), 2) + ['', ''];
        $host = $scheme === 'unix' ? 'localhost' : rtrim($place, '/');
        $hasPort = preg_match('/:\d+$/', $host);
        $address = match ($scheme) {
            'unix' => self::url(),
            'http' => $hasPort ? "tcp://$host" : "tcp://$host:80",
            'https' => $hasPort ? "tls://$host" : "tls://$host:443",
            default => throw new \InvalidArgumentException('HOLDFAST_URL must begin with http://, https:// or unix://'),
        };
        $token = trim((string) getenv('HOLDFAST_AUTH_TOKEN'));
        if ($token !== '' && $scheme === 'http' && !preg_match('/^(localhost|127[\d.]+|\[::1])(:\d+)?$/', $host)) {
            throw new \InvalidArgumentException('HOLDFAST_AUTH_TOKEN needs TLS, loopback or a Unix socket');
        }
        $context = stream_context_create(['ssl' => array_filter(['cafile' => getenv('HOLDFAST_TLS_CA')])]);
        $stream = @stream_socket_client($address, $code, $error, self::CONNECT_TIMEOUT, context: $context)
            ?: throw new RuntimeException("Holdfast: cannot connect to $address: " . ($error ?: 'TLS failed'));
        return [$stream, "Host: $host\r\n" . ($token === '' ? '' : "Authorization: Bearer $token\r\n")];
    }

    /** @return array<string, int|string> what lets a daemon on this host release when the process ends */
    private static function process(): array
    {
        $socket = str_starts_with(self::url(), 'unix://') ? @stat(substr(self::url(), 7)) : false;
        return [
            'pid' => getmypid(),
            'pid_namespace' => (int) @fileinode('/proc/self/ns/pid'),
            'boot_id' => (string) @file_get_contents('/proc/sys/kernel/random/boot_id'),
        ] + ($socket ? ['socket_device' => $socket['dev'], 'socket_inode' => $socket['ino']] : []);
    }

    private static function url(): string
    {
        return getenv('HOLDFAST_URL') ?: self::DEFAULT_URL;
    }

    private static function randomKey(): string
    {
        return bin2hex(random_bytes(16));
    }

    private static function now(): float
    {
        return hrtime(true) / 1e9;
    }
}
