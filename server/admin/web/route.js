// SPDX-License-Identifier: Apache-2.0
// The view, namespace and selected key are kept in the URL's fragment, so that a link can name a lock.

/** @typedef {{view: string, namespace: string, key: string}} Route */

/** @returns {Route} */
export function currentRoute() {
  const fields = new URLSearchParams(location.hash.slice(1));
  const view = ['daemons', 'sessions', 'health'].find((name) => name === fields.get('view')) ?? 'locks';
  return {view, namespace: fields.get('namespace') ?? '', key: fields.get('key') ?? ''};
}

/**
 * @param {Partial<Route>} changes
 * @returns {string} a link to the current route with these changes
 */
export function linkTo(changes) {
  const fields = Object.entries({...currentRoute(), ...changes}).filter(([, value]) => value);
  return `#${new URLSearchParams(fields)}`;
}
