/** Reads a backup from a running server through its control socket. This is the client of service.ts. */
import { join } from 'node:path';
import { z } from 'zod';
import { controlSocketErrors, sendControlCommand } from '../../runtime/control.js';
import { isDomainError } from '../../runtime/errors.js';
import { storeCursorSchema } from '../../runtime/store/change-journal.js';
import { raceWithAbortSignal, runWithTimeout } from '../../runtime/waiting/deadline.js';
import { Semaphore } from '../../runtime/waiting/semaphore.js';
import type { BackupDeps } from './copying.js';
import { backupErrors } from './errors.js';
import { BACKUP_PARTIAL_UPLOAD_LINKS_FOLDER } from './layout.js';
import { backupTimestampSchema } from './record.js';
import { decodeBackupRows } from './rows.js';
import { BACKUP_SESSION_IDLE_MS_MAX } from './service.js';
import { type BackupSource, readBackupSourceInRanges } from './source.js';

const RESPONSE_TIMEOUT_MS = 5 * 60_000;
const END_MS = 30_000;
/** Maximum concurrent requests. The control socket accepts few connections, and `status` needs one too. */
const CONCURRENT_REQUESTS_MAX = 4;

const opened = z.object({ session: z.string(), hasBucket: z.boolean() });
const bytes = z.string().transform((text) => Buffer.from(text, 'base64'));
const moment = z.object({ takenAt: backupTimestampSchema, cursor: storeCursorSchema.optional() });
const rowPage = z.object({ bytes, isWhole: z.boolean() }).nullable();
const unexpected = () => controlSocketErrors('malformed', { reason: 'an unexpected response' });

/**
 * Opens a backup session with the server that is running on `folder`.
 * @throws `backup/under-way`, `backup/broken-off`, `backup/older-process`
 */
export async function openOnlineBackupSource(
  deps: Pick<BackupDeps, 'clock' | 'signal'>,
  folder: string,
): Promise<BackupSource> {
  const { clock } = deps;
  const abortedError = (reason: string) => backupErrors('broken-off', { folder, reason });
  const translateError = (error: unknown) => {
    // Replace the generic hint to restart: that would drain an old node and upgrade its folder before the backup.
    if (isDomainError(error, 'control/unknown-command')) return backupErrors('older-process', { folder });
    const hasEnded = isDomainError(error, 'control/broken') || isDomainError(error, 'control/not-running');
    return hasEnded ? abortedError('the server process has exited') : error;
  };
  const awaitResponse = <T>(ms: number, signal: AbortSignal | undefined, work: Promise<T>) =>
    runWithTimeout(clock, ms, signal, (limit) =>
      raceWithAbortSignal(work, limit, () =>
        signal?.aborted ? signal.reason : abortedError('the server process is not responding'),
      ),
    );

  const closed = new AbortController();
  const first = new Promise<unknown>((resolve, reject) => {
    void sendControlCommand(folder, 'backup', {}, resolve)
      .then(() => abortedError('the server process closed the backup session'), translateError)
      .then((error) => {
        closed.abort(error);
        reject(error);
      });
  });
  const { session, hasBucket } = parseResponse(opened, await awaitResponse(RESPONSE_TIMEOUT_MS, deps.signal, first));
  const send = (command: string, args: object = {}) =>
    sendControlCommand(folder, command, { session, ...args }).catch((error: unknown) =>
      Promise.reject(translateError(error)),
    );
  const semaphore = new Semaphore(CONCURRENT_REQUESTS_MAX);
  const request = <T>(schema: z.ZodType<T>, command: string, args?: object) =>
    semaphore.run(async () =>
      parseResponse(schema, await awaitResponse(RESPONSE_TIMEOUT_MS, deps.signal, send(command, args))),
    );
  const requestRows = async (command: string, args: object) => {
    const parts: Buffer[] = [];
    for (let isWhole = false; !isWhole;) {
      const page = await request(rowPage, command, args);
      if (page === null) return undefined;
      parts.push(page.bytes);
      isWhole = page.isWhole;
    }
    const rows = decodeBackupRows(Buffer.concat(parts));
    if (rows === undefined) throw unexpected();
    return rows;
  };
  // Ignore keep-alive errors: the session's own connection reports it if the server exits.
  const cancel = clock.every(BACKUP_SESSION_IDLE_MS_MAX / 10, () => void send('backup-alive').catch(() => {}));

  return {
    isRunning: true,
    signal: closed.signal,
    freeze: async () => ({
      ...(await request(moment, 'backup-moment')),
      underWay: join(folder, BACKUP_PARTIAL_UPLOAD_LINKS_FOLDER),
    }),
    rows: async () => (await requestRows('backup-rows', {})) ?? Promise.reject(unexpected()),
    changes: (since) => requestRows('backup-changes', { since }),
    fromBucket: hasBucket
      ? ({ blob, size }) =>
          readBackupSourceInRanges(
            size,
            async (range) => (await request(z.object({ bytes }), 'backup-blob', { blob, ...range })).bytes,
          )
      : undefined,
    confirm: async () => void (await request(z.unknown(), 'backup-alive')),
    close: async (isGood) => {
      cancel();
      await awaitResponse(END_MS, undefined, send('backup-end', { isGood }));
    },
  };
}

function parseResponse<T>(schema: z.ZodType<T>, response: unknown): T {
  const parsed = schema.safeParse(response);
  if (!parsed.success) throw unexpected();
  return parsed.data;
}
