/**
 * Runs tool JavaScript in QuickJS compiled to WebAssembly; no other file imports the library. Each evaluation gets a
 * fresh runtime with memory, stack and step limits, and no host functions. It runs in a terminable thread
 * (isolate-main.ts), because built-ins cannot be interrupted. `node:vm` is not used, because it is not a security
 * boundary.
 */
import quickjsVariant from '@jitl/quickjs-wasmfile-release-sync';
import {
  newQuickJSWASMModuleFromVariant,
  newVariant,
  type QuickJSContext,
  type QuickJSSyncVariant,
  type QuickJSWASMModule,
} from 'quickjs-emscripten-core';
import {
  type EvaluatedJsExpression,
  JS_ISOLATE_LIMITS,
  type JsEvaluationRequest,
  type JsEvaluationResult,
  type JsExpressionFailure,
} from './evaluation.js';

export interface JavaScriptEngine {
  evaluate(request: JsEvaluationRequest): JsEvaluationResult;
  /** Whether the engine must be replaced, because an error left it in an unknown state or its memory is nearly full. */
  isSpent(): boolean;
}

const PAGE_BYTES = 64 * 1024;
/** The initial memory size that the WebAssembly module requires. */
const INITIAL_BYTES = 16 * 1024 * 1024;

interface Memory {
  readonly buffer: ArrayBuffer;
}

/** Declared locally, because Node's type definitions do not include WebAssembly. */
declare const WebAssembly: { Memory: new (pages: { initial: number; maximum: number }) => Memory };

export async function createQuickJsEngine(): Promise<JavaScriptEngine> {
  // The QuickJS package is typed as CommonJS, so unwrap `default` if it is present.
  const variant = 'default' in quickjsVariant ? (quickjsVariant as { default: unknown }).default : quickjsVariant;
  const memory = new WebAssembly.Memory({
    initial: INITIAL_BYTES / PAGE_BYTES,
    maximum: JS_ISOLATE_LIMITS.engineBytes / PAGE_BYTES,
  });
  const bounded = newVariant(variant as QuickJSSyncVariant, { wasmMemory: memory });
  return new QuickjsEngine(await newQuickJSWASMModuleFromVariant(bounded), memory);
}

/** Number of generated lines before the tool author's JavaScript, subtracted from the line numbers of errors. */
const HEADER_LINES = 1;
const PRELUDE = 'prelude';

class QuickjsEngine implements JavaScriptEngine {
  private spent = false;

  constructor(
    private readonly module: QuickJSWASMModule,
    private readonly memory: Memory,
  ) {}

  isSpent(): boolean {
    return this.spent || this.isNearlyFull;
  }

  evaluate(request: JsEvaluationRequest): JsEvaluationResult {
    const values: EvaluatedJsExpression[] = [];
    for (const [index] of request.expressions.entries()) {
      const plain = this.one(request, index, request.plain);
      if ('reason' in plain) return { fault: plain };
      const marked: string[] = [];
      for (const inputs of request.checkOnly ? [] : request.marked) {
        const other = inputs === request.plain ? plain : this.one(request, index, inputs);
        if ('reason' in other && this.spent) return { fault: other };
        // Ignore errors that occur only in the extra evaluation with taint-marked inputs; the real evaluation
        // succeeded.
        if ('text' in other) marked.push(other.text);
      }
      values.push({ plain: plain.text, marked, isText: plain.isText });
    }
    return { values };
  }

  private one(
    request: JsEvaluationRequest,
    index: number,
    inputs: string,
  ): { text: string; isText: boolean } | JsExpressionFailure {
    const failure = (reason: string, line = 0): JsExpressionFailure => ({ where: 'expression', index, line, reason });
    const runtime = this.module.newRuntime({
      memoryLimitBytes: JS_ISOLATE_LIMITS.memoryBytes,
      maxStackSizeBytes: JS_ISOLATE_LIMITS.stackBytes,
    });
    let interruptChecks = 0;
    runtime.setInterruptHandler(() => ++interruptChecks > JS_ISOLATE_LIMITS.asksMax);
    let context: QuickJSContext | undefined;
    try {
      context = runtime.newContext();
      const wasNearlyFull = this.isNearlyFull;
      const result = this.run(context, request, index, inputs);
      if (!('reason' in result) || !this.isNearlyFull) return result;
      // When out of memory, QuickJS cannot allocate an error object and throws null.
      if (wasNearlyFull && result.reason !== 'null') return result;
      this.spent = true;
      return { ...result, reason: NO_MEMORY };
    } catch (error) {
      // The host stack overflowed or WebAssembly trapped, so the engine's state is unknown.
      this.spent = true;
      return failure(error instanceof RangeError ? TOO_DEEP : NO_MEMORY);
    } finally {
      if (!this.spent) {
        context?.dispose();
        runtime.dispose();
      }
    }
  }

  /** Whether memory is above 90% of the limit. It never shrinks, and grows in steps of at least 5%. */
  private get isNearlyFull(): boolean {
    return this.memory.buffer.byteLength > 0.9 * JS_ISOLATE_LIMITS.engineBytes;
  }

  private run(context: QuickJSContext, request: JsEvaluationRequest, index: number, inputs: string) {
    const { kind, code } = request.expressions[index] as JsEvaluationRequest['expressions'][number];
    const fault = (where: JsExpressionFailure['where'], at: number, error: unknown): JsExpressionFailure => {
      const { reason, line } = describeThrown(error);
      // Clamp the line number: errors at the end of the author's code are reported in the generated lines that follow
      // it.
      const last = ((where === 'library' ? request.libraries[at] : code)?.split('\n').length ?? 1) - 1;
      return { where, index: at, line: Math.min(line, last), reason };
    };
    const evaluate = (code: string, file: string): unknown => {
      const result = context.evalCode(code, file);
      if (result.error) {
        const error: unknown = context.dump(result.error);
        result.error.dispose();
        return { thrown: error };
      }
      const value: unknown = context.dump(result.value);
      result.value.dispose();
      return { value };
    };
    const prelude = evaluate(preludeText(inputs, request), PRELUDE) as Outcome;
    if ('thrown' in prelude) return fault('expression', index, prelude.thrown);
    for (const [at, library] of request.libraries.entries()) {
      const code = request.checkOnly ? `(function () {\n${library}\n})` : `\n${library}`;
      const loaded = evaluate(code, `library ${at}`) as Outcome;
      if ('thrown' in loaded) return fault('library', at, loaded.thrown);
    }
    const body = kind === 'body' ? code : `return (${code}\n);`;
    const wrapped = `(function () { 'use strict';\n${body}\n})`;
    const outcome = evaluate(request.checkOnly ? `void ${wrapped}` : `__written(${wrapped})`, 'expression') as Outcome;
    if ('thrown' in outcome) return fault('expression', index, outcome.thrown);
    if (request.checkOnly) return { text: '', isText: true };
    const written = outcome.value as { text?: unknown; isText?: unknown };
    if (typeof written?.text !== 'string') return fault('expression', index, { message: 'it returns no value' });
    if (written.text.length > JS_ISOLATE_LIMITS.resultChars) {
      return fault('expression', index, {
        message: `it returns more than ${JS_ISOLATE_LIMITS.resultChars} characters`,
      });
    }
    return { text: written.text, isText: written.isText === true };
  }
}

type Outcome = { thrown: unknown } | { value: unknown };

/**
 * Returns the code that defines the globals. `inputs` and `runtime` are frozen by default, so expressions stay
 * independent.
 */
function preludeText(inputs: string, { runtime, isMutable }: JsEvaluationRequest): string {
  return `'use strict';
(() => {
  const { stringify, parse } = JSON;
  const { freeze, defineProperty, values } = Object;
  const frozen = (value) => {
    if (typeof value === 'object' && value !== null) { values(value).forEach(frozen); freeze(value); }
    return value;
  };
  const fixed = (name, value) => defineProperty(globalThis, name, { value, enumerable: true });
  fixed('inputs', ${isMutable ? '' : 'frozen'}(parse(${JSON.stringify(inputs)})));
  fixed('runtime', frozen(parse(${JSON.stringify(runtime)})));
  fixed('self', null);
  fixed('__written', (run) => {
    const value = run();
    return typeof value === 'string' ? { text: value, isText: true } : { text: stringify(value), isText: false };
  });
})();`;
}

const TOO_DEEP = 'it exceeds the recursion limit';
const NO_MEMORY = 'it exceeds the memory limit';

function describeThrown(error: unknown): { reason: string; line: number } {
  const { name, message, stack } = (typeof error === 'object' && error !== null ? error : {}) as Record<
    string,
    unknown
  >;
  const text = typeof message === 'string' ? message : String(error);
  const found = /\((?:expression|library \d+):(\d+)|at (?:<eval> )?\(?(?:expression|library \d+):(\d+)/.exec(
    typeof stack === 'string' ? stack : '',
  );
  const line = Math.max(0, Number(found?.[1] ?? found?.[2] ?? 1) - 1 - HEADER_LINES);
  if (text === 'interrupted') return { reason: 'it exceeds the step limit and may contain an infinite loop', line };
  if (/^(?:out of memory|string too long)$/.test(text)) return { reason: NO_MEMORY, line };
  if (/stack overflow|call stack size/i.test(text)) return { reason: TOO_DEEP, line };
  return { reason: typeof name === 'string' ? `${name}: ${text}` : text, line };
}
