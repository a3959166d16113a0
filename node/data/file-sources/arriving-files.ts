/** Recognises files that another program is still writing into a file source. */
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';

/** How long a file must stay unchanged to count as complete. */
export const QUIET_PERIOD_MS = 2000;

/** How long after its last write a file with a temporary name counts as an upload that may go on. */
const ARRIVAL_MS_MAX = 24 * 3_600_000;

/** `NAME.part` is not among them, because partition files for phylogenies have that name. */
const TEMPORARY_NAMES = {
  ProFTPD: /^\.in\..+\.(?:\d+\.?)?$/,
  'Pure-FTPd': /^\.pureftpd-upload[.-]/,
  WinSCP: /\.filepart$/,
  Chrome: /\.crdownload$/,
  Nextcloud: /\.ocTransferId\d+\.part$/,
  rclone: /\.[0-9a-z]{8}\.partial$/,
  // The capital letter tells six random characters from a word such as "backup". macOS begins its side files with "._".
  rsync: /^\.[^_].*\.(?=[a-z0-9]*[A-Z])[A-Za-z0-9]{6}$/,
};

/** Whether a transfer program gives a file this name until all of it has arrived. */
export function isArrivingName(name: string): boolean {
  return Object.values(TEMPORARY_NAMES).some((pattern) => pattern.test(name));
}

/** Whether a file has a temporary name and was written recently. A name alone may also be that of a finished file. */
export function isArrivingFile(name: string, modifiedAt: number, now: number): boolean {
  // A server that reports no time gives no sign that the file is old.
  return isArrivingName(name) && !(modifiedAt > 0 && now - modifiedAt > ARRIVAL_MS_MAX);
}

/**
 * Waits until a file's last change is a quiet period ago. The caller then looks at the file again. Without this wait, a
 * small file could be read whole between two writes of a slow upload.
 */
export async function awaitQuietPeriod(clock: Clock, changedAt: number, signal?: AbortSignal): Promise<void> {
  const ageMs = clock.now() - changedAt;
  // A time far in the future is no sign of a recent write, and would delay every file of a large import.
  if (Math.abs(ageMs) < QUIET_PERIOD_MS) await sleep(clock, Math.ceil(QUIET_PERIOD_MS - ageMs), signal);
}
