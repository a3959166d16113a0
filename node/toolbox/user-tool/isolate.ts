/**
 * Evaluates expressions in a worker thread that is terminated on timeout, because QuickJS cannot be interrupted inside
 * a built-in (such as `indexOf` on an array of length 2^53). That would block the main thread, and a child process
 * would cost ten times as much.
 */
import { fileURLToPath } from 'node:url';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { WorkerThreadQueue } from '../../../protocol/runtime/thread.js';
import { toolErrors } from '../errors.js';
import {
  type JavaScriptIsolate,
  JS_ISOLATE_LIMITS,
  type JsEvaluationRequest,
  type JsEvaluationResult,
} from './evaluation.js';

export interface WorkerJsIsolateOptions {
  /** The thread's script; by default isolate-main.js beside this file. */
  entry?: string;
  /** The deadline of a request. If it is given without `cpuMs`, it is the only time limit. */
  wallMs?: number;
  cpuMs?: number;
}

/**
 * Worker limits. The stack is large, because WebAssembly uses the thread's stack in addition to the one that QuickJS
 * limits.
 */
const RESOURCES = { stackSizeMb: 8, maxOldGenerationSizeMb: 64 };

export class WorkerJsIsolate implements JavaScriptIsolate {
  private readonly thread: WorkerThreadQueue<JsEvaluationRequest, JsEvaluationResult>;

  constructor(deps: { clock: Pick<Clock, 'after'> }, options: WorkerJsIsolateOptions = {}) {
    this.thread = new WorkerThreadQueue(deps, {
      entry: options.entry ?? fileURLToPath(new URL('./isolate-main.js', import.meta.url)),
      wallMs: options.wallMs ?? JS_ISOLATE_LIMITS.wallMs,
      cpuMs: options.cpuMs ?? (options.wallMs === undefined ? JS_ISOLATE_LIMITS.cpuMs : undefined),
      resourceLimits: RESOURCES,
    });
  }

  async evaluate(request: JsEvaluationRequest): Promise<JsEvaluationResult> {
    if (this.thread.isFull) throw toolErrors('expressions-busy');
    const result = await this.thread.ask(request);
    return typeof result === 'string' ? faultOf(result) : result;
  }
}

function faultOf(reason: string): JsEvaluationResult {
  return { fault: { where: 'expression', index: 0, line: 0, reason } };
}
