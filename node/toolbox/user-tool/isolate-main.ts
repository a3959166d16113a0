/** Entry point of the worker thread that evaluates tool expressions, one request at a time. */
import { parentPort, workerData } from 'node:worker_threads';
import { publishThreadId } from '../../../protocol/runtime/thread-time.js';
import type { JsEvaluationRequest } from './evaluation.js';
import { createQuickJsEngine } from './quickjs.js';

if (workerData instanceof Int32Array) publishThreadId(workerData);
let opening = createQuickJsEngine();

parentPort?.on('message', async (request: JsEvaluationRequest) => {
  const engine = await opening;
  const result = engine.evaluate(request);
  if (engine.isSpent()) opening = createQuickJsEngine();
  parentPort?.postMessage(result);
});
