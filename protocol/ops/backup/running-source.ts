/** The command's side of service.ts. */
import { join } from 'node:path';
import { z } from 'zod';
import { callControl, controlErrors } from '../../runtime/control.js';
import { isDomainError } from '../../runtime/errors.js';
import { orAborted, within } from '../../runtime/waiting/deadline.js';
import { Limit } from '../../runtime/waiting/limit.js';
import type { BackupDeps } from './copying.js';
import { backupErrors } from './errors.js';
import { HOLD_FOLDER } from './layout.js';
import { momentSchema } from './record.js';
import { unpackRows } from './rows.js';
import { SILENCE_MS_MAX } from './service.js';
import { inRanges, type Source } from './source.js';

const ANSWER_MS = 5 * 60_000;
const END_MS = 30_000;
/** The control socket takes few connections, and `status` needs one too. */
const QUESTIONS_AT_ONCE = 4;

const opened = z.object({ session: z.string(), hasBucket: z.boolean() });
const bytes = z.string().transform((text) => Buffer.from(text, 'base64'));
const unexpected = () => controlErrors('malformed', { reason: 'an unexpected answer' });

/** Errors: `backup/under-way`, `backup/broken-off`, `backup/older-process`. */
export async function runningSource(deps: Pick<BackupDeps, 'clock' | 'signal'>, folder: string): Promise<Source> {
  const { clock } = deps;
  const brokenOff = (reason: string) => backupErrors('broken-off', { folder, reason });
  const explained = (error: unknown) => {
    // The usual mend is a restart, which would drain such a node and upgrade its folder before the backup.
    if (isDomainError(error, 'control/unknown-command')) return backupErrors('older-process', { folder });
    const hasEnded = isDomainError(error, 'control/broken') || isDomainError(error, 'control/not-running');
    return hasEnded ? brokenOff('its process has ended') : error;
  };
  const inTime = <T>(ms: number, signal: AbortSignal | undefined, work: Promise<T>) =>
    within(clock, ms, signal, (limit) =>
      orAborted(work, limit, () => (signal?.aborted ? signal.reason : brokenOff('its process does not answer'))),
    );

  const gone = new AbortController();
  const first = new Promise<unknown>((resolve, reject) => {
    void callControl(folder, 'backup', {}, resolve)
      .then(() => brokenOff('the running process has given it up'), explained)
      .then((error) => {
        gone.abort(error);
        reject(error);
      });
  });
  const { session, hasBucket } = shaped(opened, await inTime(ANSWER_MS, deps.signal, first));
  const tell = (command: string, args: object = {}) =>
    callControl(folder, command, { session, ...args }).catch((error: unknown) => Promise.reject(explained(error)));
  const questions = new Limit(QUESTIONS_AT_ONCE);
  const ask = <T>(schema: z.ZodType<T>, command: string, args?: object) =>
    questions.run(async () => shaped(schema, await inTime(ANSWER_MS, deps.signal, tell(command, args))));
  // Should the process be gone, the connection of the session says so.
  const cancel = clock.every(SILENCE_MS_MAX / 10, () => void tell('backup-alive').catch(() => {}));

  return {
    isRunning: true,
    signal: gone.signal,
    freeze: async () => {
      const { takenAt } = await ask(z.object({ takenAt: momentSchema }), 'backup-moment');
      return { takenAt, underWay: join(folder, HOLD_FOLDER) };
    },
    rows: async () => {
      const parts: Buffer[] = [];
      for (let isWhole = false; !isWhole; ) {
        const page = await ask(z.object({ bytes, isWhole: z.boolean() }), 'backup-rows');
        parts.push(page.bytes);
        isWhole = page.isWhole;
      }
      const rows = unpackRows(Buffer.concat(parts));
      if (rows === undefined) throw unexpected();
      return rows;
    },
    fromBucket: hasBucket
      ? ({ blob, size }) =>
          inRanges(size, async (range) => (await ask(z.object({ bytes }), 'backup-blob', { blob, ...range })).bytes)
      : undefined,
    confirm: async () => void (await ask(z.unknown(), 'backup-alive')),
    close: async (isGood) => {
      cancel();
      await inTime(END_MS, undefined, tell('backup-end', { isGood }));
    },
  };
}

function shaped<T>(schema: z.ZodType<T>, answer: unknown): T {
  const parsed = schema.safeParse(answer);
  if (!parsed.success) throw unexpected();
  return parsed.data;
}
