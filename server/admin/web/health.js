// SPDX-License-Identifier: Apache-2.0
// Readiness checks, doctor's findings and recent incidents.
import {explain, get, Poller} from './api.js';
import {byId, element, notice, update} from './dom.js';
import {enumWord} from './format.js';
import {renderTimeline} from './timeline.js';

// A diagnosis sends several commands to each server of the store.
const DIAGNOSIS_PERIOD_MS = 30_000;
const SEVERITIES = ['error', 'warning'];

/** @type {Record<string, string | undefined>} */
const PASSED = {
  loop: 'The event loop runs.',
  startup: 'The store has been reached since the start.',
  store: 'The store grants locks.',
  drain: 'The daemon accepts new work.',
};

/**
 * @param {string} severity
 * @param {import('./dom.js').Child[]} content
 * @returns {Element}
 */
function renderItem(severity, ...content) {
  return element('li', {}, element('span', {class: `badge ${severity}`}, severity), element('div', {}, ...content));
}

/** @param {import('./types').DiagnoseResponse} response */
function showFindings({findings = []}) {
  const rated = findings.map((finding) => ({...finding, severity: enumWord(finding.severity, 'SEVERITY_')}));
  const worstFirst = [
    ...SEVERITIES.flatMap((severity) => rated.filter((finding) => finding.severity === severity)),
    ...rated.filter((finding) => !SEVERITIES.includes(finding.severity)),
  ];
  const items = worstFirst.map((finding) => renderItem(finding.severity,
    element('p', {}, element('span', {class: 'mono muted'}, `${finding.check} ${finding.subject ?? ''}`)),
    element('p', {}, finding.message),
    finding.why && element('p', {class: 'muted'}, `Why: ${finding.why}`),
    finding.fix && element('p', {class: 'muted'}, `Fix: ${finding.fix}`)));
  update(byId('findings'), [element('ol', {class: 'findings'}, ...items)]);
}

const poller = new Poller(DIAGNOSIS_PERIOD_MS, () => get('doctor'), showFindings,
  (error) => update(byId('findings'), [notice(explain(error))]));

/** @param {import('./types').Status} status */
export function showHealth({checks, incidents}) {
  const items = checks.map(({name, failure}) => renderItem(failure ? 'error' : 'ok', failure || (PASSED[name] ?? name)));
  update(byId('checks'), [element('ol', {class: 'findings'}, ...items)]);
  update(byId('incidents'), [incidents.length ? renderTimeline(incidents) : notice('None since the daemon started.')]);
}

/** @param {import('./route.js').Route} route */
export function routeHealth(route) {
  if (route.view === 'health') poller.start();
  else poller.stop();
}
