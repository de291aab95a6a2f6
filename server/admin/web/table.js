// SPDX-License-Identifier: Apache-2.0
// A table that renders only the rows in view, so its cost does not depend on their number.
// The arrow keys, Page Up, Page Down, Home and End move between rows, and Enter opens one.
import {element, notice, update} from './dom.js';

const ROW_HEIGHT = 34;
const SPARE_ROWS = 4;
// A cell keeps its spaces, but must stay on one line.
const LINE_BREAKS = /[\n\v\f\r\u0085\u2028\u2029]+/g;

/**
 * @template Row
 * @typedef {object} Column
 * @property {string} title
 * @property {string} width a CSS grid track
 * @property {(row: Row) => string} text
 * @property {string} [class]
 * @property {(row: Row) => string} [tone] a further class for the cell
 * @property {string} [hint]
 */

/** @template Row */
export class VirtualTable {
  /** @type {Row[]} */
  #rows = [];
  #emptyText = 'Loading…';
  #active = 0;
  #body = /** @type {HTMLElement} */ (element('div', {role: 'rowgroup'}));

  /**
   * @param {HTMLElement} root
   * @param {Column<Row>[]} columns
   * @param {{open?: (row: Row) => void, isOpen?: (row: Row) => boolean}} actions
   */
  constructor(root, columns, actions = {}) {
    this.root = root;
    this.columns = columns;
    this.actions = actions;
    root.setAttribute('role', 'grid');
    root.tabIndex = 0;
    root.style.setProperty('--columns', columns.map((column) => column.width).join(' '));
    const titles = columns.map((column) =>
      element('span', {role: 'columnheader', class: column.class === 'number' ? 'number' : '', title: column.hint}, column.title));
    root.append(element('div', {role: 'row', class: 'row head', 'aria-rowindex': 1}, ...titles), this.#body);
    root.addEventListener('scroll', () => this.render());
    root.addEventListener('keydown', (event) => this.#onKey(event));
    root.addEventListener('click', (event) => this.#onClick(event));
    new ResizeObserver(() => this.render()).observe(root);
  }

  /**
   * @param {Row[]} rows
   * @param {string} emptyText shown if there are none
   */
  show(rows, emptyText) {
    this.#rows = rows;
    this.#emptyText = emptyText;
    this.#active = Math.max(0, Math.min(this.#active, rows.length - 1));
    this.root.setAttribute('aria-rowcount', String(rows.length + 1));
    this.#body.style.height = rows.length ? `${rows.length * ROW_HEIGHT}px` : '';
    this.render();
  }

  render() {
    const first = Math.max(0, Math.floor(this.root.scrollTop / ROW_HEIGHT) - SPARE_ROWS);
    const end = first + Math.ceil(this.root.clientHeight / ROW_HEIGHT) + 2 * SPARE_ROWS;
    const rows = this.#rows.slice(first, end).map((row, offset) => this.#renderRow(row, first + offset));
    this.#body.style.paddingTop = `${first * ROW_HEIGHT}px`;
    update(this.#body, this.#rows.length ? rows : [notice(this.#emptyText)]);
    this.root.setAttribute('aria-activedescendant', `${this.root.id}-${this.#active}`);
  }

  /**
   * @param {Row} row
   * @param {number} index
   * @returns {Element}
   */
  #renderRow(row, index) {
    const cells = this.columns.map((column) => {
      const text = column.text(row);
      const title = column.class === 'number' ? undefined : text;
      const line = text.replace(LINE_BREAKS, ' ');
      return element('span', {role: 'gridcell', class: `${column.class ?? ''} ${column.tone?.(row) ?? ''}`, title}, line);
    });
    return element('div', {
      'id': `${this.root.id}-${index}`,
      'role': 'row',
      'class': index === this.#active ? 'row active' : 'row',
      'data-index': index,
      'aria-rowindex': index + 2,
      'aria-selected': String(this.actions.isOpen?.(row) ?? false),
    }, ...cells);
  }

  /** @param {MouseEvent} event */
  #onClick(event) {
    const clicked = /** @type {Element} */ (event.target).closest('[data-index]');
    if (!clicked) return;
    this.#active = Number(clicked.getAttribute('data-index'));
    this.actions.open?.(this.#rows[this.#active]);
  }

  /** @param {KeyboardEvent} event */
  #onKey(event) {
    if (!this.#rows.length) return;
    if (event.key === 'Enter') this.actions.open?.(this.#rows[this.#active]);
    const page = Math.floor(this.root.clientHeight / ROW_HEIGHT) - 1;
    /** @type {Record<string, number | undefined>} */
    const steps = {ArrowDown: 1, ArrowUp: -1, PageDown: page, PageUp: -page, Home: -Infinity, End: Infinity};
    const step = steps[event.key];
    if (step === undefined) return;
    event.preventDefault();
    this.#active = Math.max(0, Math.min(this.#active + step, this.#rows.length - 1));
    const top = this.#active * ROW_HEIGHT;
    const lowestScroll = top + 2 * ROW_HEIGHT - this.root.clientHeight; // the head covers one row
    this.root.scrollTop = Math.min(top, Math.max(this.root.scrollTop, lowestScroll));
    this.render();
  }
}
