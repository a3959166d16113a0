/** The check of `galaxy-node doctor` for datasets whose files no holder has. */

import type { LostDataset, LostFileReport } from '../../node/commands/lost-files.js';
import { describeHolding } from '../../protocol/risk/wording.js';
import { systemClock } from '../../protocol/runtime/clock.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { describeError, sanitiseForDisplay } from '../../protocol/runtime/errors.js';
import { pluralise } from '../../protocol/runtime/text/amounts.js';
import { runWithTimeout } from '../../protocol/runtime/waiting/deadline.js';
import {
  createDoctorFailure,
  createDoctorOkResult,
  createDoctorUnknownResult,
  createDoctorWarning,
  type DoctorCheckResult,
} from './findings.js';

/** The search reads the index of all files, so it gets longer than other queries. */
const SEARCH_TIMEOUT_MS = 10 * 60_000;
const NAMED_MAX = 20;

export async function checkLostFiles(folder: string): Promise<DoctorCheckResult> {
  try {
    const report = await runWithTimeout(systemClock, SEARCH_TIMEOUT_MS, undefined, (limit) =>
      sendControlCommand(folder, 'lost-files', {}, undefined, limit),
    );
    return assessLostFiles(report as LostFileReport);
  } catch (error) {
    return createDoctorUnknownResult(
      `The search for lost files failed: ${describeError(error)}`,
      'Run this command again. If the node was upgraded, restart it first.',
    );
  }
}

export function assessLostFiles(report: LostFileReport): DoctorCheckResult {
  const { lostFiles, lostDatasets, datasets, unfoundFiles, silent } = report;
  if (lostFiles > 0) {
    const named = datasets.slice(0, NAMED_MAX).map(formatDataset);
    if (lostDatasets > named.length) named.push(`and ${lostDatasets - named.length} more`);
    const what = `${pluralise(lostFiles, 'file')} of ${pluralise(lostDatasets, 'dataset')}${named.length > 0 ? `: ${named.join('; ')}` : ''}`;
    return createDoctorFailure(
      describeHolding({ place: { is: 'nowhere' }, amount: { objects: lostFiles }, what }),
      'Tell the owners. Uploading the same content again, for example from a backup, repairs a dataset; purging it ends this finding.',
    );
  }
  if (unfoundFiles === 0)
    return createDoctorOkResult("Every file of this node's users is stored here or at another holder.");
  return createDoctorWarning(
    `No holder that responds has ${pluralise(unfoundFiles, 'file')} of this node's users. There is no response from ${sanitiseForDisplay(silent.join(', '))}.`,
    'Have those holders started, or revoked if they are gone for good, and run this command again.',
  );
}

function formatDataset({ id, owner, history, hid, name }: LostDataset): string {
  const place = history === null ? 'in a library' : `number ${hid} in "${sanitiseForDisplay(history)}"`;
  return `"${sanitiseForDisplay(name)}" of ${sanitiseForDisplay(owner)} (${place}, id ${id})`;
}
