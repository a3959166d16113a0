/**
 * The dashboard's API client and session key. If node pages share the origin, the key is stored in `sessionStorage`,
 * which they cannot read from another tab.
 */
import { ref } from 'vue';
import { runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import type { OperatorSignInResponse } from '../../watch/views.js';
import { clock } from './clock.js';

const STORAGE_KEY = 'galaxy-operator-key';
/** Request timeout, long enough for a usage report. */
const REQUEST_TIMEOUT_MS = 90_000;

export const key = ref(sessionStorage.getItem(STORAGE_KEY) ?? localStorage.getItem(STORAGE_KEY));

function clearSession(): void {
  sessionStorage.removeItem(STORAGE_KEY);
  localStorage.removeItem(STORAGE_KEY);
  key.value = null;
}

/** Sends an API request. On failure, throws an error whose message can be shown to the operator. */
export async function sendApiRequest(
  method: string,
  path: string,
  body: object | undefined,
  signal: AbortSignal,
): Promise<Response> {
  const sentKey = key.value;
  const response = await fetch(`/operator/api/${path}`, {
    method,
    signal,
    headers: { 'x-operator-key': sentKey ?? 'none', ...(body ? { 'content-type': 'application/json' } : {}) },
    body: body && JSON.stringify(body),
  }).catch(() => {
    throw new Error('The coordinator is not responding. Check that it is running, and try again.');
  });
  if (response.ok) return response;
  const errorBody: { code?: string; message?: string } = await response.json().catch(() => ({}));
  if (errorBody.code === 'dashboard/signed-out' && sentKey === key.value) clearSession();
  throw new Error(errorBody.message ?? `The request to the coordinator failed with HTTP status ${response.status}.`);
}

export function requestJson<T>(method: string, path: string, body?: object): Promise<T> {
  return runWithTimeout(clock, REQUEST_TIMEOUT_MS, undefined, async (signal) =>
    (await sendApiRequest(method, path, body, signal)).json(),
  );
}

export async function signIn(secret: string): Promise<void> {
  const session = await requestJson<OperatorSignInResponse>('POST', 'session', { secret });
  sessionStorage.removeItem(STORAGE_KEY);
  (session.isOwnOrigin ? localStorage : sessionStorage).setItem(STORAGE_KEY, session.key);
  key.value = session.key;
}

export async function signOut(): Promise<void> {
  await requestJson('DELETE', 'session');
  clearSession();
}
