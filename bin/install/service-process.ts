/**
 * Starts and stops the systemd service, and waits until the change has taken effect so that the next command can rely
 * on it.
 */
import { isDeepStrictEqual } from 'node:util';
import { sleep, systemClock } from '../../protocol/runtime/clock.js';
import type { EffectiveConfig } from '../../protocol/runtime/config/live-options.js';
import { sendControlCommand, sendControlCommandWithTimeout } from '../../protocol/runtime/control.js';
import { DataFolder } from '../../protocol/runtime/data-folder.js';
import { getErrorMessage } from '../../protocol/runtime/errors.js';
import { outgoingFetch } from '../../protocol/runtime/outgoing/client.js';
import { runWithTimeout } from '../../protocol/runtime/waiting/deadline.js';
import { systemServiceInstallErrors } from './errors.js';
import type { OptionValueMap } from './https-settings.js';
import { getProgramName, type SystemdService } from './service-files.js';
import { isSystemdUnitActive, runSystemCommand } from './system.js';

type Target = Pick<SystemdService, 'kind' | 'folder'>;

const STOP_MS = 180_000;
/** Startup timeout. It is long because the program may have to upgrade its data folder first. */
export const START_MS = 600_000;
const CERTIFICATE_MS = 30_000;
const REQUEST_MS = 5000;
const POLL_MS = 250;

/**
 * Ensures that the service is running with these options, restarting it only if they differ.
 * @throws `service/not-started`, `service/option-conflict`
 */
export async function ensureServiceRunning(service: Target, options: OptionValueMap): Promise<void> {
  const unit = getProgramName(service.kind);
  const queryOptions = () =>
    sendControlCommandWithTimeout(service.folder, 'options').catch(() => undefined) as Promise<
      EffectiveConfig | undefined
    >;
  const differing = (effective: EffectiveConfig | undefined) =>
    Object.keys(options).find((option) => !isDeepStrictEqual(effective?.options[option]?.value, options[option]));
  if (isSystemdUnitActive(unit) && differing(await queryOptions()) === undefined) return;

  await stopService(service);
  runSystemCommand(['systemctl', 'start', `${unit}.service`], { timeout: START_MS });
  let effective: EffectiveConfig | undefined;
  await poll(START_MS, async () => {
    effective = await queryOptions();
    return effective !== undefined || !isSystemdUnitActive(unit);
  });
  if (effective === undefined) {
    const reason = isSystemdUnitActive(unit)
      ? 'it is not responding'
      : 'it exited. Another program may be using one of its ports';
    throw systemServiceInstallErrors('not-started', { unit, reason });
  }
  const option = differing(effective);
  if (option !== undefined) {
    const reason = `the unit overrides it (see \`systemctl cat ${unit}\`)`;
    throw systemServiceInstallErrors('option-conflict', { option, value: JSON.stringify(options[option]), reason });
  }
}

export async function stopService(service: Target): Promise<void> {
  await stopProgram(service);
  runSystemCommand(['systemctl', 'stop', `${getProgramName(service.kind)}.service`], { timeout: STOP_MS });
}

/** Stops the program through its control socket, because systemd's SIGTERM makes some nodes drain. */
export async function stopProgram({ kind, folder }: Target): Promise<void> {
  const hasExited = async () => DataFolder.running(folder) === undefined;
  const send = (command: string) =>
    runWithTimeout(systemClock, STOP_MS, undefined, (limit) =>
      sendControlCommand(folder, command, {}, undefined, limit),
    );
  if (!(await hasExited())) {
    await (kind === 'node' ? send('away').catch(() => send('stop')) : send('stop'));
    await poll(STOP_MS, hasExited);
    if (!(await hasExited()))
      throw systemServiceInstallErrors('failed', { what: `Stopping the ${kind}`, reason: 'it is still running' });
  }
}

/** Returns why the URL does not work from this machine, or null if it works. Retries while Caddy has no certificate. */
export async function findHttpsReachabilityProblem(url: string): Promise<string | null> {
  let problem: string | null = null;
  await poll(CERTIFICATE_MS, async () => {
    try {
      const { ok, status } = await runWithTimeout(systemClock, REQUEST_MS, undefined, (signal) =>
        outgoingFetch(`${url}/healthz`, { signal, redirect: 'manual' }),
      );
      problem = ok ? null : `it responds with status ${status}`;
      return true;
    } catch (error) {
      const cause = ((error as Error).cause ?? error) as NodeJS.ErrnoException;
      const isPending = cause.code === 'ERR_SSL_TLSV1_ALERT_INTERNAL_ERROR';
      problem = isPending ? 'Caddy has no certificate yet' : getErrorMessage(cause);
      return !isPending;
    }
  });
  return problem;
}

export async function poll(limitMs: number, isDone: () => Promise<boolean>): Promise<void> {
  const end = systemClock.monotonic() + limitMs;
  while (!(await isDone()) && systemClock.monotonic() < end) await sleep(systemClock, POLL_MS);
}
