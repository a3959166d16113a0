/**
 * Calls to the coordinator, and the half of the session that the page holds. Where pages of nodes share the origin, the key stays
 * in this tab's own storage, which they cannot read from another tab.
 */
import { ref } from 'vue';
import { within } from '../../../protocol/runtime/waiting/deadline.js';
import type { SignedIn } from '../../watch/views.js';
import { clock } from './clock.js';

const STORED = 'galaxy-operator-key';
/** A report may take this long. */
const ANSWER_MS = 90_000;

export const key = ref(sessionStorage.getItem(STORED) ?? localStorage.getItem(STORED));

function forget(): void {
  sessionStorage.removeItem(STORED);
  localStorage.removeItem(STORED);
  key.value = null;
}

/** Throws an error whose message is meant for the operator. */
export async function send(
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
    throw new Error('The coordinator does not answer. Check that it runs, and try again.');
  });
  if (response.ok) return response;
  const said: { code?: string; message?: string } = await response.json().catch(() => ({}));
  if (said.code === 'dashboard/signed-out' && sentKey === key.value) forget();
  throw new Error(said.message ?? `The coordinator's address answered with status ${response.status}.`);
}

export function ask<T>(method: string, path: string, body?: object): Promise<T> {
  return within(clock, ANSWER_MS, undefined, async (signal) => (await send(method, path, body, signal)).json());
}

export async function signIn(secret: string): Promise<void> {
  const session = await ask<SignedIn>('POST', 'session', { secret });
  sessionStorage.removeItem(STORED);
  (session.isOwnOrigin ? localStorage : sessionStorage).setItem(STORED, session.key);
  key.value = session.key;
}

export async function signOut(): Promise<void> {
  await ask('DELETE', 'session');
  forget();
}
