/** What a tool wrote to standard output or standard error: a file of the run, of which the beginning travels as text. */
import { closeSync, constants, fstatSync, lstatSync, openSync, readSync } from 'node:fs';
import { open, readFile } from 'node:fs/promises';
import type { TextRange } from '../job.js';
import { type RunLog, runPaths } from '../run-spec.js';

/** What of a log travels with the outcome; the rest is a blob. */
export const LOG_HEAD_BYTES = 8 * 1024;
const LOG_END_BYTES = 8 * 1024;

export async function readLog(file: string, bytes: number): Promise<RunLog> {
  if (bytes === 0) return { head: '' };
  const handle = await open(file, 'r');
  try {
    const buffer = Buffer.alloc(Math.min(bytes, LOG_HEAD_BYTES));
    const { bytesRead } = await handle.read(buffer, 0, buffer.length, 0);
    const head = new TextDecoder().decode(buffer.subarray(0, bytesRead), { stream: true });
    return bytes > LOG_HEAD_BYTES ? { head, file } : { head };
  } finally {
    await handle.close();
  }
}

/** As much of a run's logs as can be read. */
export async function logsIn(folder: string): Promise<{ stdout: RunLog; stderr: RunLog }> {
  const read = async (file: string): Promise<RunLog> => {
    try {
      const stat = lstatSync(file);
      return stat.isFile() ? await readLog(file, stat.size) : { head: '' };
    } catch {
      return { head: '' };
    }
  };
  const { stdout, stderr } = runPaths(folder);
  return { stdout: await read(stdout), stderr: await read(stderr) };
}

export async function wholeLog({ head, file }: RunLog): Promise<string> {
  return file === undefined ? head : readFile(file, 'utf8');
}

/** A character of which only the first bytes are written yet is left for the next look. */
export async function partOfText(bytes: AsyncIterable<Uint8Array>, { position, length }: TextRange): Promise<string> {
  const decoder = new TextDecoder();
  let part = '';
  let passed = 0;
  for await (const chunk of bytes) {
    const text = decoder.decode(chunk, { stream: true });
    part += text.slice(Math.max(0, position - passed));
    passed += text.length;
    if (part.length >= length) break;
  }
  return part.slice(0, length);
}

/** Empty while there is none. The tool may have put a link or a pipe in its place. */
export async function partOfLog(file: string, range: TextRange): Promise<string> {
  const handle = await open(file, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK).catch(() => {});
  try {
    if (!handle || !(await handle.stat()).isFile()) return '';
    return await partOfText(handle.createReadStream({ autoClose: false }), range);
  } finally {
    await handle?.close();
  }
}

/** Its last lines: what a program says before it gives up comes at the end. */
export function endOfLog({ head, file }: RunLog): string {
  if (file === undefined) return head;
  const opened = openSync(file, 'r');
  try {
    const from = Math.max(0, fstatSync(opened).size - LOG_END_BYTES);
    const buffer = Buffer.alloc(LOG_END_BYTES);
    const length = readSync(opened, buffer, 0, buffer.length, from);
    return buffer.toString('utf8', 0, length);
  } finally {
    closeSync(opened);
  }
}
