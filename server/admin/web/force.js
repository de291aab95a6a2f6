// SPDX-License-Identifier: Apache-2.0
// The force-release dialog. It names the hold that was on screen, so it cannot end a later holder's lock.
import {ApiError, post} from './api.js';
import {byId, update} from './dom.js';
import {counted, duration, seconds} from './format.js';

const TOAST_MS = 8000;

const dialog = /** @type {HTMLDialogElement} */ (byId('force'));
const form = /** @type {HTMLFormElement} */ (dialog.querySelector('form'));
let toastTimer = 0;

/** @param {import('./types').ForceReleaseResponse} response */
function report(response) {
  const within = seconds(response.freeWithin);
  let text = `Ended ${counted(response.ended ?? 0, 'hold')}.`;
  if (response.ended && within) text += ` The holder has at most ${duration(within)} to stop.`;
  if (!response.ended && (response.holders || within)) text += ' This lock ends only if you free it at once.';
  update(byId('toast'), [text]);
  clearTimeout(toastTimer);
  toastTimer = setTimeout(() => byId('toast').replaceChildren(), TOAST_MS);
}

/**
 * @param {{namespace: string, key: string, holdId: string}} target
 * @param {() => void} done called after the daemon has carried it out
 */
export function askToForceRelease(target, done) {
  form.reset();
  update(byId('force-target'), [target.key]);
  byId('force-error').textContent = '';
  form.onsubmit = async (event) => {
    event.preventDefault();
    const fields = new FormData(form);
    try {
      report(await post('force-release', {...target, note: fields.get('reason'), immediate: fields.has('immediate')}));
      dialog.close();
      done();
    } catch (error) {
      byId('force-error').textContent =
        error instanceof ApiError ? error.message : 'The daemon did not respond. The lock may or may not have been released.';
    }
  };
  dialog.showModal();
}

byId('force-cancel').addEventListener('click', () => dialog.close());
