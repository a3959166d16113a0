/** Checks that the node has Galaxy's web client, or can get it. */
import { WEB_CLIENT_PACKAGE } from '../../node/remote/assets/client-asset.js';
import { readConfiguredFiles, type WebClientPin } from '../../node/remote/assets/client-files.js';
import { findPip } from '../../node/remote/assets/pip-download.js';
import { findWebClient, getWebClientFolders } from '../../node/web/client-installer.js';
import { systemClock } from '../../protocol/runtime/clock.js';
import { isDomainError } from '../../protocol/runtime/errors.js';
import type { EnvironmentVariables } from '../../protocol/runtime/outgoing/proxy-settings.js';
import { packageRoot } from '../../protocol/runtime/package.js';
import { startDeadline } from '../../protocol/runtime/waiting/deadline.js';
import { createDoctorOkResult, createDoctorWarning, type DoctorCheckResult } from './findings.js';

const FIND_PIP_MS = 20_000;

export async function checkWebClient(
  { source, dataFolder }: { source: string | null; dataFolder: string },
  environment: EnvironmentVariables,
  pin: WebClientPin = WEB_CLIENT_PACKAGE,
): Promise<DoctorCheckResult> {
  try {
    if (source !== null) {
      await readConfiguredFiles(source, pin);
      return createDoctorOkResult(`The web client ${pin.version} is in ${source}.`);
    }
    const folder = await findWebClient(getWebClientFolders(dataFolder), pin);
    if (folder !== undefined) return createDoctorOkResult(`The web client ${pin.version} is installed in ${folder}.`);
    const { signal, cancel } = startDeadline(systemClock, FIND_PIP_MS);
    await findPip(pin, { environment, signal, folder: packageRoot() }).finally(cancel);
    return createDoctorWarning(
      "Galaxy's web client is not installed yet, so only the API works.",
      'A running node downloads it with pip, and its page and log say why if that fails. Without a package index, set the option client.folder to a copy of the wheel (docs/reference/installation.md).',
    );
  } catch (error) {
    if (!isDomainError(error)) throw error;
    const path = source === null ? '' : ` Its value is ${source}.`;
    return createDoctorWarning(`${error.message}${path} Only the API works.`, error.mend);
  }
}
