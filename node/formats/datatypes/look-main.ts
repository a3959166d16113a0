/** Entry point of the worker thread that sniffs and inspects files for API requests, one at a time. */

import { parentPort } from 'node:worker_threads';
import { getErrorMessage } from '../../../protocol/runtime/errors.js';
import { createDatatypes } from './datatype-registry.js';
import type { FileInspectionRequest, FileInspectionResponse, PeekComputationRequest } from './inspection-thread.js';
import { computePeek } from './peek.js';

const datatypes = createDatatypes();

async function handle({ file, inspect }: FileInspectionRequest): Promise<FileInspectionResponse> {
  try {
    if (inspect === undefined) return { extension: await datatypes.sniff(file) };
    return { inspection: await datatypes.inspect(file, inspect.extension, inspect.limits) };
  } catch (error) {
    return { fault: getErrorMessage(error) };
  }
}

parentPort?.on('message', async (request: FileInspectionRequest | PeekComputationRequest) =>
  parentPort?.postMessage(
    'start' in request
      ? { peek: await computePeek(Buffer.from(request.start), request.extension) }
      : await handle(request),
  ),
);
