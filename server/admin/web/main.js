// SPDX-License-Identifier: Apache-2.0
// The frame of the console: navigation, theme, shortcuts and the daemon's status.
import {ApiError, get, Poller} from './api.js';
import {showCharts} from './charts.js';
import {routeDaemons} from './daemons.js';
import {closeDetails, routeDetails} from './details.js';
import {byId, element, update} from './dom.js';
import {routeHealth, showHealth} from './health.js';
import {routeLocks} from './locks.js';
import {currentRoute, linkTo} from './route.js';
import {routeSessions} from './sessions.js';

const THEME_ITEM = 'holdfast-theme';

/**
 * @param {string} text
 * @param {string} tone
 * @param {string} problem for the banner; empty if there is none
 */
function showState(text, tone, problem) {
  update(byId('state'), [text]);
  byId('state').className = `badge ${tone}`;
  update(byId('banner'), [problem]);
  byId('banner').hidden = !problem;
}

/** @param {import('./types').Status} status */
function showStatus(status) {
  document.body.classList.remove('stale');
  const failure = status.checks.find((check) => check.failure)?.failure;
  if (failure) showState('Not ready', 'error', `No new locks are granted: ${failure}`);
  else showState('Ready', 'ok', '');
  const identity = [status.host, status.daemonId, status.store, `v${status.version}`, status.hasPolicy && status.principal];
  update(byId('identity'), [identity.filter(Boolean).join(' · ')]);
  byId('sign-in').hidden = !status.hasPolicy || status.authenticated;
  byId('namespace').setAttribute('placeholder', status.defaultNamespace);
  update(byId('namespaces'), status.namespaces.map((value) => element('option', {value})));
  showCharts(status.samples);
  showHealth(status);
}

/** @param {unknown} error */
function showDisconnected(error) {
  document.body.classList.add('stale');
  const problem = error instanceof ApiError ? error.message : 'The connection to the daemon is lost. Retrying…';
  showState('Disconnected', 'error', problem);
}

function showRoute() {
  const route = currentRoute();
  for (const link of document.querySelectorAll('nav a')) {
    const view = link.getAttribute('data-view') ?? '';
    link.setAttribute('href', linkTo({view}));
    link.ariaCurrent = view === route.view ? 'page' : null;
    byId(`${view}-view`).hidden = view !== route.view;
  }
  for (const follow of [routeLocks, routeDetails, routeDaemons, routeSessions, routeHealth]) follow(route);
}

function switchTheme() {
  const preferred = matchMedia('(prefers-color-scheme: dark)').matches ? 'dark' : 'light';
  const theme = (document.documentElement.dataset.theme || preferred) === 'dark' ? 'light' : 'dark';
  document.documentElement.dataset.theme = theme;
  localStorage.setItem(THEME_ITEM, theme);
}

/** @param {KeyboardEvent} event */
function onShortcut(event) {
  if (document.querySelector('dialog[open]')) return;
  if (event.key === 'Escape') closeDetails();
  if (event.key === '/' && !(event.target instanceof HTMLInputElement)) {
    event.preventDefault();
    byId('search').focus();
  }
}

addEventListener('hashchange', showRoute);
addEventListener('keydown', onShortcut);
byId('theme').addEventListener('click', switchTheme);
showCharts([]);
showRoute();
new Poller(2000, () => get('status'), showStatus, showDisconnected).start();
document.documentElement.dataset.theme = localStorage.getItem(THEME_ITEM) ?? '';
