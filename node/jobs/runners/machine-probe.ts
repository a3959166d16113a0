/**
 * Asks this machine once what wrapper-environment.ts otherwise asks in every job, and decides for which jobs the
 * answers hold. Any other job asks for itself, so a missing answer costs only time.
 */
import type { JobRunSpec } from '../run-spec.js';
import { createCommandExecutor } from './local.js';
import { UTF8_TEST_FUNCTION } from './wrapper-environment.js';

export interface MachineProbe {
  /** Whether the locale C.UTF-8 is known to work. */
  hasUtf8Locale: boolean;
  /** Whether PATH is known to have `python`. */
  hasPython: boolean;
}

export const UNPROBED_MACHINE: MachineProbe = { hasUtf8Locale: false, hasPython: false };

/** Variables that change which programs, C library or locales a job finds. */
const LOOKUP_VARIABLE = /^(PATH|LD_\w+|\w*LOCPATH|LOCALE_ARCHIVE\w*|GCONV_PATH|BASH_ENV)$/;
const LOCALE_FOLDER = /\/locale(\/|$)/;

export async function probeMachine(searchPath: string): Promise<MachineProbe> {
  const script = `${UTF8_TEST_FUNCTION}
galaxy_is_utf8 C.UTF-8 && echo locale
command -v python >/dev/null && echo python`;
  const { stdout } = await createCommandExecutor({ PATH: searchPath })(['/bin/sh', '-c', script]);
  return { hasUtf8Locale: stdout.includes('locale'), hasPython: stdout.includes('python') };
}

/** Returns the machine's answers if they hold for this run, which must see the same programs and locales. */
export function selectProbeForRun(probe: MachineProbe, { work, batch }: JobRunSpec): MachineProbe {
  if (work.kind !== 'command' || batch || work.place || work.setUp !== undefined) return UNPROBED_MACHINE;
  const names = Object.keys({ ...work.environment, ...work.command.environment, ...work.credentials });
  const hidesLocales = work.isolation?.rules.some(
    ({ access, path }) => access === 'hidden' && LOCALE_FOLDER.test(path),
  );
  return hidesLocales || names.some((name) => LOOKUP_VARIABLE.test(name)) ? UNPROBED_MACHINE : probe;
}
