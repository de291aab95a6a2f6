// SPDX-License-Identifier: Apache-2.0
// Builds and updates the page. Strings always become text nodes or attribute values, never markup.

/** @typedef {Node | string | null | undefined | false} Child */
/** @typedef {Record<string, string | number | undefined>} Attributes */

const SVG_TAGS = new Set(['svg', 'path']);

/**
 * Creates an element. Empty children and undefined attributes are left out.
 * @param {string} tag
 * @param {Attributes} attributes
 * @param {...Child} children
 * @returns {Element}
 */
export function element(tag, attributes = {}, ...children) {
  const node = SVG_TAGS.has(tag) ? document.createElementNS('http://www.w3.org/2000/svg', tag) : document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) {
    if (value !== undefined) node.setAttribute(name, String(value));
  }
  node.append(...present(children));
  return node;
}

/**
 * @param {Child[]} children
 * @returns {(Node | string)[]}
 */
function present(children) {
  return children.flatMap((child) => (child ? [typeof child === 'string' ? escapeBidi(child) : child] : []));
}

/**
 * A bidirectional control in a key or a note would reorder the text around it.
 * @param {string} text
 * @returns {string}
 */
function escapeBidi(text) {
  return text.replace(/\p{Bidi_Control}/gu, (control) => `\\u${control.charCodeAt(0).toString(16).padStart(4, '0')}`);
}

/**
 * @param {string} id
 * @returns {HTMLElement}
 */
export function byId(id) {
  const node = document.getElementById(id);
  if (!node) throw new Error(`the page has no element #${id}`);
  return node;
}

/**
 * Gives `parent` these children. Existing nodes are reused, so focus and selected text survive a refresh.
 * @param {Node} parent
 * @param {Child[]} children
 */
export function update(parent, children) {
  const wanted = present(children).map((child) => (typeof child === 'string' ? new Text(child) : child));
  const existing = [...parent.childNodes];
  wanted.forEach((node, index) => {
    const old = existing[index];
    if (!old) parent.appendChild(node);
    else if (old.nodeName !== node.nodeName) old.replaceWith(node);
    else if (old instanceof Element && node instanceof Element) copyInto(old, node);
    else if (old.nodeValue !== node.nodeValue) old.nodeValue = node.nodeValue;
  });
  for (const old of existing.slice(wanted.length)) old.remove();
}

/**
 * @param {Element} target
 * @param {Element} source
 */
function copyInto(target, source) {
  for (const name of target.getAttributeNames()) {
    if (!source.hasAttribute(name)) target.removeAttribute(name);
  }
  for (const {name, value} of source.attributes) {
    if (target.getAttribute(name) !== value) target.setAttribute(name, value);
  }
  update(target, [...source.childNodes]);
}

/**
 * A sentence in place of a list.
 * @param {string} text
 * @returns {Element}
 */
export function notice(text) {
  return element('p', {class: 'empty'}, text);
}
