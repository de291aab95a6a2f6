// SPDX-License-Identifier: Apache-2.0

/** Runs `work` with a signal that aborts with any of `sources`. Unlike `AbortSignal.any`, it detaches when `work` ends. */
export async function withAnySignal<T>(sources: (AbortSignal | undefined)[], work: (signal: AbortSignal) => Promise<T>): Promise<T> {
  const controller = new AbortController();
  const follow = (): void => {
    const aborted = sources.find((source) => source?.aborted);
    if (aborted) controller.abort(aborted.reason);
  };
  follow();
  for (const source of sources) source?.addEventListener('abort', follow);
  try {
    return await work(controller.signal);
  } finally {
    for (const source of sources) source?.removeEventListener('abort', follow);
  }
}

/** Resolves when `pending` settles or `signal` aborts. */
export function settledOrAborted(pending: Promise<unknown> | undefined, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (!pending || signal?.aborted) return resolve();
    const end = (): void => {
      signal?.removeEventListener('abort', end);
      resolve();
    };
    signal?.addEventListener('abort', end);
    pending.then(end, end);
  });
}
