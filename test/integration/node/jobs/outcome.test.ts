import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  clipText,
  fitOutcomeToLog,
  getJsonByteLength,
  shrinkOutcomeToFit,
} from '../../../../node/data/datasets/outcome-size.js';
import { buildOutcomeFromRun, type JobExecutionDetails } from '../../../../node/jobs/outputs/outcome.js';
import type { JobRunResult } from '../../../../node/jobs/run-spec.js';
import { type JobOutcome, logEntrySchemas } from '../../../../protocol/account/entries.js';
import { ACCOUNT_LOG_ENTRY_PAYLOAD_BYTES_MAX } from '../../../../protocol/wire/limits.js';

const base = { id: '00000000000000c1', epoch: 1, attempt: 1, executor: 'node-a', endedAt: 5 };

const buildDetails = (outputs: number, names: string): JobExecutionDetails => ({
  commandLine: names.repeat(100),
  cores: 1,
  memoryMb: 1000,
  inputBlobs: Object.fromEntries(Array.from({ length: 50 }, (_, i) => [`00000000000001${10 + i}`, 'b'.repeat(60)])),
  adopted: new Map(Array.from({ length: outputs }, (_, i) => [`output${i}`, { blob: 'b'.repeat(60), size: i }])),
  stdoutBlob: undefined,
  stderrBlob: undefined,
  createdFrom: new Map(Array.from({ length: outputs }, (_, i) => [`output${i}`, names])),
});

const buildResult = (outputs: number, text: string): JobRunResult => ({
  state: 'ok',
  exitCode: 0,
  message: text,
  stdout: { head: text },
  stderr: { head: text },
  startedAt: 1,
  endedAt: 2,
  outputs: Array.from({ length: outputs }, (_, i) => ({
    name: `output${i}`,
    state: 'ok',
    extension: 'tabular',
    peek: text,
    blurb: text,
    metadata: { columns: 3, column_types: [text] },
    info: text,
  })),
});

describe('an outcome', () => {
  it("always fits the entry size limit and schema, and preserves the outputs' state, datatype and files", async () => {
    const text = fc.oneof(
      fc.string({ maxLength: 9000, unit: 'binary' }),
      fc.constant('\u0001'.repeat(8192)),
      fc.constant('😀'.repeat(5000)),
    );
    await fc.assert(
      fc.property(fc.integer({ min: 1, max: 100 }), text, (count, sample) => {
        const outcome = buildOutcomeFromRun(base, buildResult(count, sample), buildDetails(count, sample));
        expect(getJsonByteLength(outcome)).toBeLessThanOrEqual(ACCOUNT_LOG_ENTRY_PAYLOAD_BYTES_MAX);
        expect(logEntrySchemas['job.outcome'].safeParse(outcome).error).toBeUndefined();
        for (let index = 0; index < count; index++) {
          expect(outcome.outputs[`output${index}`]).toMatchObject({
            state: 'ok',
            extension: 'tabular',
            size: index,
            files: [{ role: 'primary', blob: 'b'.repeat(60), size: index }],
          });
        }
      }),
      { numRuns: 40 },
    );
  });

  it('with thousands of inputs keeps them and its logs, unless the log accepts no long entries', () => {
    const inputBlobs = Object.fromEntries(Array.from({ length: 5000 }, (_, i) => [`input ${i}`, 'b'.repeat(60)]));
    const outcome = buildOutcomeFromRun(base, buildResult(1, 'short'), { ...buildDetails(1, 'short'), inputBlobs });
    expect(fitOutcomeToLog({ acceptsLongEntries: true }, outcome)).toMatchObject({ stdout: 'short', inputBlobs });
    const short = fitOutcomeToLog({ acceptsLongEntries: false }, outcome);
    expect(getJsonByteLength(short)).toBeLessThanOrEqual(ACCOUNT_LOG_ENTRY_PAYLOAD_BYTES_MAX);
  });

  it('that fits is left as it is', () => {
    const outcome = buildOutcomeFromRun(base, buildResult(2, 'short'), buildDetails(2, 'name')) satisfies JobOutcome;
    expect(outcome).toMatchObject({ stdout: 'short', inputBlobs: expect.anything() });
    expect(shrinkOutcomeToFit(outcome)).toBe(outcome);
  });

  it('of a failed run marks its outputs as failed, with the reason and their files', () => {
    const toolDetails = { ...buildDetails(1, 'name'), createdFrom: new Map<string, string>() };
    const outcome = buildOutcomeFromRun(base, { ...buildResult(1, 'words'), state: 'error', exitCode: 2 }, toolDetails);
    expect(outcome).toMatchObject({ state: 'error', exitCode: 2 });
    expect(outcome.outputs.output0).toMatchObject({ state: 'error', info: 'words\nwords', files: [{ size: 0 }] });
  });

  it('of a failed upload gives a separate reason for each file', () => {
    const run = buildResult(2, 'both reasons');
    const outputs = run.outputs.map((output, index) => ({
      ...output,
      state: 'error' as const,
      info: `reason ${index}`,
    }));
    const outcome = buildOutcomeFromRun(base, { ...run, outputs, state: 'error' }, buildDetails(2, 'name'));
    expect([outcome.outputs.output0?.info, outcome.outputs.output1?.info]).toEqual(['reason 0', 'reason 1']);
  });

  it('is never truncated in the middle of a character', () => {
    expect(clipText('a😀', 2)).toBe('a');
    expect(clipText('a😀', 3)).toBe('a😀');
  });
});
