// SPDX-License-Identifier: Apache-2.0
// Calls to the daemon, and polling. types.d.ts describes the responses.

const TIMEOUT_MS = 15_000;
// A poll waits this many times as long as it took, so that a large store is not listed back to back.
const PAUSE_FACTOR = 4;

/** The daemon responded with an error. Any other exception means that it was not reached. */
export class ApiError extends Error {}

/**
 * @template T
 * @param {string} path
 * @param {RequestInit} options
 * @returns {Promise<T>}
 */
async function call(path, options = {}) {
  // A page that was opened with credentials in its URL cannot fetch relative to that.
  const url = new URL(`api/${path}`, location.origin + location.pathname);
  const response = await fetch(url, {...options, signal: AbortSignal.timeout(TIMEOUT_MS)});
  if (!response.ok) throw new ApiError((await response.text()).trim());
  return response.json();
}

/**
 * @template T
 * @param {string} path
 * @param {Record<string, string>} query
 * @returns {Promise<T>}
 */
export function get(path, query = {}) {
  return call(`${path}?${new URLSearchParams(query)}`);
}

/**
 * @template T
 * @param {string} path
 * @param {object} body
 * @returns {Promise<T>}
 */
export function post(path, body) {
  return call(path, {method: 'POST', headers: {'Content-Type': 'application/json'}, body: JSON.stringify(body)});
}

/**
 * @param {unknown} error
 * @returns {string}
 */
export function explain(error) {
  return error instanceof ApiError ? error.message : 'The daemon does not respond.';
}

/**
 * Loads data repeatedly while the tab is visible. The result of a superseded request is dropped.
 * @template T
 */
export class Poller {
  #generation = 0;
  #timer = 0;

  /**
   * @param {number} periodMs
   * @param {() => Promise<T>} load
   * @param {(data: T) => void} show
   * @param {(error: unknown) => void} fail
   */
  constructor(periodMs, load, show, fail) {
    this.periodMs = periodMs;
    this.load = load;
    this.show = show;
    this.fail = fail;
  }

  /** Loads now, and then periodically. */
  start() {
    this.stop();
    void this.#poll(this.#generation);
  }

  stop() {
    this.#generation++;
    clearTimeout(this.#timer);
  }

  /** @param {number} generation */
  async #poll(generation) {
    let pauseMs = this.periodMs;
    if (!document.hidden) {
      const began = performance.now();
      try {
        const data = await this.load();
        if (generation === this.#generation) this.show(data);
      } catch (error) {
        if (generation === this.#generation) this.fail(error);
      }
      pauseMs = Math.max(pauseMs, PAUSE_FACTOR * (performance.now() - began));
    }
    if (generation === this.#generation) this.#timer = setTimeout(() => this.#poll(generation), pauseMs);
  }
}
