/** A user whose data can be recognised in any file, for the tests of `galaxy-node user erase`. */
import type { SimulatedUser } from '../../bin/demo/simulated-user.js';
import type { AccountErasureReport } from '../../node/commands/user-erase.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { eventually, signUpTestUser } from './stand-alone.js';
import { tusCreate, tusSend } from './tus.js';

/**
 * Marker strings to search for. No four-letter run repeats, so LevelDB's compression leaves their first occurrence
 * readable.
 */
export const ERASURE_MARKERS = { user: 'vqzxkwj', name: 'JKQZWXVB', content: 'XQJVKZPW' };
export const ERASED_USER_EMAIL = `${ERASURE_MARKERS.user}@example.org`;

export type ErasureTestUser = Awaited<ReturnType<typeof createErasureTestUser>>;

export async function createErasureTestUser(url: string, name: string) {
  const { visitor, history } = await signUpTestUser(url, name);
  const { id } = await visitor.whoAmI();
  const key = await visitor.api<string>(`/api/users/${id}/api_key`, { method: 'POST' });
  const send = <T = { id: string }>(method: string, path: string, json: object = {}) =>
    visitor.api<T>(path, { method, json, headers: { 'x-api-key': key } });
  return { visitor, history, id, key, send };
}

export async function uploadTextAndWait(
  user: { visitor: SimulatedUser; history: string },
  name: string,
  text: string,
): Promise<string> {
  const { id } = await user.visitor.paste(user.history, text, { name, ext: 'txt' });
  await untilState(user.visitor, id, 'ok');
  return id;
}

/**
 * Creates marked data: a small and a large dataset, a running job, a dependent job and a partial upload. Returns the
 * first dataset's id.
 */
export async function createMarkedUserData(user: ErasureTestUser): Promise<string> {
  const { visitor, history } = user;
  const small = await uploadTextAndWait(user, ERASURE_MARKERS.name, `${ERASURE_MARKERS.content}\n`);
  await uploadTextAndWait(user, ERASURE_MARKERS.name, `${ERASURE_MARKERS.content}\n`.repeat(150_000));
  const sleeping = await visitor.runTool(history, 'cat_data_and_sleep', {
    input1: { src: 'hda', id: small },
    sleep_time: 600,
  });
  const output = String(sleeping.outputs[0]?.id);
  await visitor.runTool(history, 'cat1', { input1: { src: 'hda', id: output } });
  await untilState(visitor, output, 'running');
  await tusSend(visitor, await tusCreate(visitor, 1000), 0, Buffer.from(ERASURE_MARKERS.content));
  return small;
}

export function runUserEraseCommand(folder: string, args: { login: string; yes?: boolean; librariesTo?: string }) {
  return sendControlCommand(folder, 'user-erase', args) as Promise<AccountErasureReport>;
}

async function untilState(visitor: SimulatedUser, dataset: string, wanted: string): Promise<void> {
  const state = async () => (await visitor.api<{ state: string }>(`/api/datasets/${dataset}`)).state;
  await eventually(`the dataset is ${wanted}`, async () => (await state()) === wanted);
}
