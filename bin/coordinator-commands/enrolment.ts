/**
 * The enrolment file that `standby add` writes and `--standby` reads. It holds the coordinator's private key, which
 * must never be passed as an argument.
 */
import { createReadStream } from 'node:fs';
import { open, rm } from 'node:fs/promises';
import { z } from 'zod';
import { standbyErrors } from '../../protocol/calls/standby.js';
import type { EffectiveConfig } from '../../protocol/runtime/config/live-options.js';
import { getErrorMessage } from '../../protocol/runtime/errors.js';
import { verifyCoordinatorList } from '../../protocol/trust/coordinator-list.js';
import { NodeKey } from '../../protocol/trust/identity.js';

const CHARS_MAX = 2 ** 20;

/** The options that describe the network rather than a machine. The standby starts with the same values. */
const SHARED_OPTIONS =
  /^(networkName|publicUrl|locations|geo\.useDefault|gateway\.timeNodes|allowPlainHttp|requireReachableUrl|copies|peersMax|invitationDays|sessionDays|repository\.graceDays|usage\.keepDays|etcd\.(endpoints|leaseSeconds)|liveness\..*)$/;

const enrolmentFile = z.object({
  key: z.string().regex(/^[0-9a-f]{64}$/),
  roster: z.string(),
  options: z.record(z.string(), z.unknown()),
});

export interface StandbyCoordinatorEnrolment {
  key: NodeKey;
  roster: string;
  options: Record<string, unknown>;
}

export function pickNetworkWideOptions({ options }: EffectiveConfig): StandbyCoordinatorEnrolment['options'] {
  const shared = Object.entries(options).filter(
    ([name, { origin }]) => SHARED_OPTIONS.test(name) && origin !== 'default',
  );
  return Object.fromEntries(shared.map(([name, { value }]) => [name, value]));
}

export function serializeStandbyEnrolment({ key, ...rest }: StandbyCoordinatorEnrolment): string {
  return `${JSON.stringify({ key: Buffer.from(key.seed()).toString('hex'), ...rest })}\n`;
}

/**
 * Enrols a standby and writes its enrolment file. The file is created first, so a bad path changes nothing.
 * @throws `standby/bad-file`
 */
export async function writeStandbyEnrolmentFile(
  file: string,
  enrol: () => Promise<StandbyCoordinatorEnrolment>,
): Promise<void> {
  const handle = await open(file, 'wx', 0o600).catch((cause: unknown) => {
    throw standbyErrors('bad-file', { file, reason: getErrorMessage(cause) }, { cause });
  });
  try {
    await handle.writeFile(serializeStandbyEnrolment(await enrol()));
    await handle.sync();
  } catch (error) {
    await rm(file, { force: true });
    throw error;
  } finally {
    await handle.close();
  }
}

/**
 * Reads and verifies an enrolment file. The path `-` means standard input.
 * @throws `standby/bad-file`
 */
export async function readStandbyEnrolmentFile(file: string): Promise<StandbyCoordinatorEnrolment> {
  let text = '';
  try {
    for await (const part of (file === '-' ? process.stdin : createReadStream(file)).setEncoding('utf8')) {
      text += part;
      if (text.length > CHARS_MAX) break;
    }
  } catch (cause) {
    throw standbyErrors('bad-file', { file, reason: getErrorMessage(cause) }, { cause });
  }
  try {
    const { key: seed, roster, options } = enrolmentFile.parse(JSON.parse(text));
    const key = await NodeKey.fromSeed(Buffer.from(seed, 'hex'));
    return {
      key,
      roster,
      options: { ...options, networkName: verifyCoordinatorList(roster, { coordinator: key.peerId }).network },
    };
  } catch {
    // Omit the parser's message, which could quote the private key.
    throw standbyErrors('bad-file', {
      file,
      reason: 'it is incomplete, has been modified, or is not an enrolment file',
    });
  }
}
