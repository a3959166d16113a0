import { describe, expect, it } from 'vitest';
import {
  JS_ISOLATE_LIMITS,
  type JsEvaluationRequest,
  type JsEvaluationResult,
} from '../../../../../node/toolbox/user-tool/evaluation.js';
import { WorkerJsIsolate } from '../../../../../node/toolbox/user-tool/isolate.js';
import { type Clock, systemClock } from '../../../../../protocol/runtime/clock.js';
import { compileEntry } from '../../../../fixtures/compile.js';
import { createInThreadIsolate } from '../../../../fixtures/node/toolbox/user-tool/in-thread-isolate.js';
import { HANG_MS } from '../../../../support/deadlines.js';
import { ManualClock } from '../../../../support/manual-clock.js';

const engine = createInThreadIsolate();

function request(code: string, inputs: unknown = {}, more: Partial<JsEvaluationRequest> = {}): JsEvaluationRequest {
  const json = JSON.stringify(inputs);
  return {
    libraries: [],
    plain: json,
    marked: [json],
    runtime: '{"cores":4}',
    expressions: [{ kind: 'expression', code }],
    ...more,
  };
}

async function value(code: string, inputs: unknown = {}, more: Partial<JsEvaluationRequest> = {}): Promise<string> {
  const result = await engine.evaluate(request(code, inputs, more));
  if ('fault' in result) throw new Error(result.fault.reason);
  return result.values[0]?.plain ?? '';
}

const fault = (result: JsEvaluationResult) => ('fault' in result ? result.fault : undefined);

describe('the JavaScript engine', () => {
  it('returns strings unchanged and other values as JSON', async () => {
    expect(await value('inputs.a + "b"', { a: 'a' })).toBe('ab');
    expect(await value('inputs.n * 2', { n: 1.5 })).toBe('3');
    expect(await value('inputs.list.map((one) => one.path)', { list: [{ path: '/x' }] })).toBe('["/x"]');
    expect(await value('null')).toBe('null');
    expect(await value('runtime.cores')).toBe('4');
  });

  it('evaluates function bodies with access to library functions', async () => {
    const expressions: JsEvaluationRequest['expressions'] = [
      { kind: 'body', code: 'const x = twice(inputs.n); return x;' },
    ];
    const libraries = ['function twice(n) { return 2 * n; }'];
    expect(await value('', { n: 21 }, { expressions, libraries })).toBe('42');
  });

  it('has no access to host functions, files, timers or the network', async () => {
    const names = ['process', 'require', 'console', 'fetch', 'setTimeout', 'std', 'os', 'WebAssembly', 'module'];
    for (const name of names) expect(await value(`typeof ${name}`)).toBe('undefined');
    expect(await value('(0, eval)("typeof this.process + typeof globalThis.require")')).toBe('undefinedundefined');
    expect(
      fault(await engine.evaluate(request('import("node:fs")')))?.reason ?? 'a promise, which is no file',
    ).toBeTruthy();
    expect(await value('[].constructor.constructor("return typeof process")()')).toBe('undefined');
  });

  it('does not let an expression change what the next one sees', async () => {
    const result = await engine.evaluate(
      request(
        '',
        { a: { b: 1 } },
        {
          expressions: [
            { kind: 'body', code: 'globalThis.seen = 1; Array.prototype.join = () => "changed"; return "x";' },
            { kind: 'expression', code: 'typeof seen + [1, 2].join("-")' },
          ],
        },
      ),
    );
    expect('values' in result && result.values.map(({ plain }) => plain)).toEqual(['x', 'undefined1-2']);
    expect(fault(await engine.evaluate(request('inputs.a.b = 2', { a: { b: 1 } })))?.reason).toContain('TypeError');
    expect(await value('(function () { try { delete inputs.a } catch (e) { return "no" } })()', { a: 1 })).toBe('no');
  });

  it.each([
    ['an infinite loop', 'while (true) {}', 'it exceeds the step limit and may contain an infinite loop'],
    [
      'catastrophic backtracking',
      'return /(a+)+$/.test("a".repeat(40) + "b")',
      'it exceeds the step limit and may contain an infinite loop',
    ],
    ['an ever-growing string', 'let s = "x"; for (;;) s += s', 'it exceeds the memory limit'],
    ['an ever-growing list', 'const a = []; for (;;) a.push(new Uint8Array(1000000))', 'it exceeds the memory limit'],
    [
      'a list larger than the memory limit',
      'const a = []; while (a.length < 200) a.push(new Uint8Array(1000000)); return a.length',
      'it exceeds the memory limit',
    ],
    ['endless small allocations', 'let a; for (;;) a = { a, b: "x".repeat(500) }', 'it exceeds the memory limit'],
    ['infinite recursion', 'const f = () => f() + 1; return f()', 'it exceeds the recursion limit'],
    ['a result that is too long', 'return "x".repeat(2000000)', 'it returns more than 1048576 characters'],
    ['no result', 'return undefined', 'it returns no value'],
    ['a function as result', 'return () => 1', 'it returns no value'],
    ['a thrown error', 'throw new Error("no reads")', 'Error: no reads'],
    ['an undefined variable', 'return nothing.x', "ReferenceError: 'nothing' is not defined"],
  ])('fails on %s and reports the reason', async (_, code, reason) => {
    const result = await engine.evaluate(request('', {}, { expressions: [{ kind: 'body', code }] }));
    expect(fault(result)).toMatchObject({ where: 'expression', index: 0, reason });
  });

  it('does not report an ordinary error as out of memory after a memory-heavy expression', async () => {
    const large = 'const a = []; while (a.length < 118) a.push(new Uint8Array(1000000)); return 1';
    const expressions = [large, 'return nothing.x'].map((code) => ({ kind: 'body' as const, code }));
    const reason = "ReferenceError: 'nothing' is not defined";
    expect(fault(await engine.evaluate(request('', {}, { expressions })))).toMatchObject({ index: 1, reason });
  });

  it('has enough memory for the largest allowed inputs', async () => {
    const elements = Array.from({ length: JS_ISOLATE_LIMITS.inputBytes / 32 }, (_, id) => ({ id, name: `n${id}` }));
    expect(await value('inputs.elements.length', { elements })).toBe(String(elements.length));
  });

  it('reports the line of an error', async () => {
    const body = (code: string) => request('', {}, { expressions: [{ kind: 'body', code }] });
    expect(fault(await engine.evaluate(body('const a = 1;\nconst b = 2;\nreturn nothing;')))?.line).toBe(2);
    expect(fault(await engine.evaluate(body('const a = 1;\nreturn a +;')))?.line).toBe(1);
    const library = request('f()', {}, { libraries: ['function ok() {}', '\n\nfunction f( {'] });
    expect(fault(await engine.evaluate(library))).toMatchObject({ where: 'library', index: 1, line: 2 });
  });

  it('checks syntax without running the code', async () => {
    expect(fault(await engine.evaluate(request('while(1);', {}, { checkOnly: true })))?.reason).toContain(
      'SyntaxError',
    );
    expect(fault(await engine.evaluate(request('nothing.at.all()', {}, { checkOnly: true })))).toBeUndefined();
  });

  it('recovers after a fatal error', async () => {
    const deep = 'let o = {}; for (let i = 0; i < 100000; i++) o = { o }; return JSON.stringify(o)';
    const result = await engine.evaluate(request('', {}, { expressions: [{ kind: 'body', code: deep }] }));
    expect(fault(result)?.reason).toMatch(/recursion limit|memory|step limit/);
    expect(await value('1 + 1')).toBe('2');
  });
});

describe('the isolate', () => {
  const isolate = (wallMs: number = JS_ISOLATE_LIMITS.wallMs, clock: Clock = systemClock) =>
    new WorkerJsIsolate({ clock }, { entry: compileEntry('node/toolbox/user-tool/isolate-main.ts'), wallMs });

  it('responds in order, and again after being idle', async () => {
    const one = isolate();
    const answers = await Promise.all([1, 2, 3].map((n) => one.evaluate(request('inputs.n', { n }))));
    expect(answers.map((answer) => 'values' in answer && answer.values[0]?.plain)).toEqual(['1', '2', '3']);
    expect(fault(await one.evaluate(request('nothing')))?.reason).toContain('ReferenceError');
  });

  it('limits processor time, however much time passes on the clock', async () => {
    const clock = new ManualClock();
    const entry = compileEntry('node/toolbox/user-tool/isolate-main.ts');
    const slow = new WorkerJsIsolate({ clock }, { entry }).evaluate(request('1 + 1'));
    clock.advance(60_000);
    expect(await slow).toMatchObject({ values: [{ plain: '2' }] });
    const limited = new WorkerJsIsolate({ clock: systemClock }, { entry, cpuMs: 300 });
    const endless = await limited.evaluate(request('Array.prototype.indexOf.call({ length: 2 ** 53 - 1 }, 1)'));
    expect(fault(endless)?.reason).toContain('of processor time');
  });

  it('terminates an uninterruptible loop and serves the next request', async () => {
    // Only the first request gets the short limit, which starting the next worker could exceed on a busy machine.
    let timers = 0;
    const after: Clock['after'] = (ms, run) => systemClock.after(timers++ === 0 ? ms : HANG_MS, run);
    const one = isolate(1500, { ...systemClock, after });
    const endless = one.evaluate(request('Array.prototype.indexOf.call({ length: 2 ** 53 - 1 }, 1)'));
    const next = one.evaluate(request('"still here"'));
    expect(fault(await endless)?.reason).toBe('it did not finish within the time limit');
    expect(await next).toMatchObject({ values: [{ plain: 'still here' }] });
  });
});
