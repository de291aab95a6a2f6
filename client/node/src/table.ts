// SPDX-License-Identifier: Apache-2.0

/**
 * A `Map` for objects that come and go at a high rate.
 *
 * V8 links each hash table that it replaces to its successor, and leaves the entries in it. One dead table in the old
 * generation therefore gets nearly every later value promoted. Here it only keeps an emptied cell.
 */
export class Table<Key, Value extends object> {
  readonly #cells = new Map<Key, {value?: Value}>();

  get size(): number {
    return this.#cells.size;
  }

  get(key: Key): Value | undefined {
    return this.#cells.get(key)?.value;
  }

  set(key: Key, value: Value): void {
    this.#cells.set(key, {value});
  }

  delete(key: Key): void {
    const cell = this.#cells.get(key);
    if (cell) cell.value = undefined;
    this.#cells.delete(key);
  }

  clear(): void {
    this.#cells.clear();
  }

  *values(): IterableIterator<Value> {
    for (const {value} of this.#cells.values()) if (value) yield value;
  }
}
