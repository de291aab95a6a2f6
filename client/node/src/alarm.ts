// SPDX-License-Identifier: Apache-2.0
import {clearTimeout, now, setImmediate, setTimeout} from './clock';

/** A session's one timer. How late it fires shows for how long the event loop was blocked. */
export class Alarm {
  #timer?: NodeJS.Timeout;
  #due = Infinity;
  #stalledMs = 0;

  constructor(private readonly callback: () => void) {}

  get stalledMs(): number {
    return this.#stalledMs + Math.max(now() - this.#due, 0);
  }

  /** A clock that stops while the event loop is blocked, which is no silence of the daemon. */
  get runningTime(): number {
    return now() - this.stalledMs;
  }

  /** Keeps an earlier time that is already set. */
  setBy(time: number): void {
    if (time >= this.#due) return;
    this.stop();
    this.#due = Math.max(time, now());
    // The immediate runs after pending input, so a blocked event loop does not time out an answered command.
    this.#timer = setTimeout(() => setImmediate(this.callback), Math.max(time - now(), 1));
  }

  stop(): void {
    clearTimeout(this.#timer);
    this.#stalledMs = this.stalledMs;
    this.#due = Infinity;
  }

  ref(): void {
    this.#timer?.ref();
  }

  unref(): void {
    this.#timer?.unref();
  }
}
