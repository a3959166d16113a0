/** Downloads a workflow from a URL given by the administrator: a file, or a version in a registry such as Dockstore. */

import { fetchText } from '../../../node/remote/text.js';
import { getShedPrivateHosts } from '../../../node/toolbox/shed/shed-client.js';
import type { WorkflowDefinition } from '../../../node/workflows/definition.js';
import { readWorkflow } from '../../../node/workflows/read.js';
import { buildTrsDescriptorUrl, trsDescriptorSchema } from '../../../node/workflows/registries.js';
import { WORKFLOW_BYTES_MAX } from '../../../node/workflows/versions.js';
import { systemClock as clock } from '../../../protocol/runtime/clock.js';
import { getErrorMessage } from '../../../protocol/runtime/errors.js';
import { runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import { workflowCommandErrors } from './errors.js';

const DOWNLOAD_MS = 5 * 60_000;

/**
 * Downloads and parses a workflow.
 * @throws `workflow-command/not-fetched`, and the errors of `readWorkflow`
 */
export async function downloadWorkflow(address: string, signal?: AbortSignal): Promise<WorkflowDefinition> {
  const isInRegistry = address.includes('/ga4gh/trs/v2/tools/');
  const text = await runWithTimeout(clock, DOWNLOAD_MS, signal, async (limit) => {
    const url = isInRegistry ? buildTrsDescriptorUrl(address) : address;
    const body = await fetchText(
      { clock },
      { url },
      { privateHosts: getShedPrivateHosts(url), bytesMax: WORKFLOW_BYTES_MAX, signal: limit },
    );
    return isInRegistry ? trsDescriptorSchema.parse(JSON.parse(body)).content : body;
  }).catch((cause: unknown) => {
    signal?.throwIfAborted();
    throw workflowCommandErrors('not-fetched', { reason: getErrorMessage(cause) }, { cause });
  });
  return readWorkflow(text);
}
