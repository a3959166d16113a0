/** Downloads a workflow from a URL given by the administrator: a file, or a version in a registry such as Dockstore. */

import { fetchText } from '../../../node/remote/text.js';
import { ownHost } from '../../../node/toolbox/shed/shed-client.js';
import type { WorkflowDefinition } from '../../../node/workflows/definition.js';
import { readWorkflow } from '../../../node/workflows/read.js';
import { descriptor, descriptorUrl } from '../../../node/workflows/registries.js';
import { WORKFLOW_BYTES_MAX } from '../../../node/workflows/versions.js';
import { systemClock as clock } from '../../../protocol/runtime/clock.js';
import { reasonText } from '../../../protocol/runtime/errors.js';
import { within } from '../../../protocol/runtime/waiting/deadline.js';
import { workflowCommandErrors } from './errors.js';

const DOWNLOAD_MS = 5 * 60_000;

/**
 * Downloads and parses a workflow.
 * @throws `workflow-command/not-fetched`, and the errors of `readWorkflow`
 */
export async function downloadWorkflow(address: string, signal?: AbortSignal): Promise<WorkflowDefinition> {
  const isInRegistry = address.includes('/ga4gh/trs/v2/tools/');
  const text = await within(clock, DOWNLOAD_MS, signal, async (limit) => {
    const url = isInRegistry ? descriptorUrl(address) : address;
    const body = await fetchText(
      { clock },
      { url },
      { privateHosts: ownHost(url), bytesMax: WORKFLOW_BYTES_MAX, signal: limit },
    );
    return isInRegistry ? descriptor.parse(JSON.parse(body)).content : body;
  }).catch((cause: unknown) => {
    signal?.throwIfAborted();
    throw workflowCommandErrors('not-fetched', { reason: reasonText(cause) }, { cause });
  });
  return readWorkflow(text);
}
