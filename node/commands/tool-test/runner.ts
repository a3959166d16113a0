/**
 * This folder implements `galaxy-node tool test`. This file runs the `<tests>` of wrappers on a dedicated node: it
 * uploads inputs, submits jobs as the API does, and verifies the outputs. One wrapper's tests run in order, and several
 * wrappers run in parallel.
 */

import { join } from 'node:path';
import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import type { CollectionRecord, JobRecord } from '../../../protocol/account/records.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import { startDeadline } from '../../../protocol/runtime/waiting/deadline.js';
import type { ToolCredentials } from '../../accounts/tool-credentials/tool-credentials.js';
import type { Datasets } from '../../data/datasets/datasets.js';
import type { JobService } from '../../jobs/job.js';
import { readDiscoveredOutputList } from '../../jobs/outputs/discovered-list.js';
import { createToolParameterDataLookup } from '../../jobs/submit/tool-context.js';
import { planToolRunAsync } from '../../jobs/submit/tool-run.js';
import type { DataTables } from '../../toolbox/data-tables/data-tables.js';
import type { LoadedTool } from '../../toolbox/loaded.js';
import type { Toolbox } from '../../toolbox/tool.js';
import type {
  ExpectedToolTestCollection,
  ExpectedToolTestCollectionElement,
  ToolTest,
} from '../../toolbox/wrapper/test-case.js';
import { checkAssertions } from './assertions.js';
import { ToolTestJobOutputs } from './job-outputs.js';
import type { ToolTestJobInfo, ToolTestResult, ToolTestStatus } from './result.js';
import { ToolTestInputUploadError, ToolTestInputUploader, type ToolTestInputUploaderDeps } from './staging.js';
import { ToolTestDataLocator } from './test-data.js';
import { ToolTestFile } from './test-file.js';
import { fillToolTestInputPlaceholders, planTestInputs } from './test-inputs.js';
import {
  createEmptyTestOutputCheckResult,
  type ToolTestOutputCheckResult,
  type ToolTestVerifyContext,
  verifyTestOutputDataset,
} from './verify.js';

export interface ToolTestDeps extends ToolTestInputUploaderDeps {
  jobs: Pick<JobService, 'submit' | 'submitFetch' | 'cancel' | 'onChange' | 'local'>;
  datasets: Pick<Datasets, 'update' | 'refreshMetadata'>;
  toolbox: Pick<Toolbox, 'expand' | 'outputPlan'>;
  blobs: Pick<BlobStore, 'path' | 'has' | 'read'>;
  tables: Pick<DataTables, 'table'>;
  accounts: { toolCredentials: Pick<ToolCredentials, 'save'> };
  clock: Clock;
}

export interface ToolTestOptions {
  account: string;
  history: string;
  /** Folder for temporary copies of test data during upload. */
  folder: string;
  /** Number of wrappers to test in parallel. */
  parallel: number;
  /** Time limit per test. Defaults to the test's `maxseconds`, or five minutes. */
  timeoutMs: number | undefined;
  /** Aborts the whole test run. */
  signal: AbortSignal;
}

export interface ToolTestSelection {
  tool: LoadedTool;
  /** The path given on the command line. A test-data folder next to it is searched too. */
  root: string;
  /** Which of the tool's tests to run. */
  tests: readonly ToolTest[];
}

export const TOOL_TEST_TIMEOUT_MS = 5 * 60_000;

/** Runs tool tests. Each instance can be used for only one run. */
export class ToolTestRunner {
  private readonly staging: ToolTestInputUploader;

  constructor(
    private readonly deps: ToolTestDeps,
    private readonly options: ToolTestOptions,
  ) {
    const { account, history, folder, signal } = options;
    this.staging = new ToolTestInputUploader(deps, { account, history, folder: join(folder, 'staging'), signal });
  }

  /** Runs the tests and calls `onResult` after each. Rejects only if the signal aborts. */
  async run(candidates: readonly ToolTestSelection[], onResult: (result: ToolTestResult) => void): Promise<void> {
    const { signal } = this.options;
    let next = 0;
    const worker = async () => {
      while (next < candidates.length) {
        const { tool, root, tests } = candidates[next++] as ToolTestSelection;
        const data = new ToolTestDataLocator(tool.file, root);
        for (const test of tests) {
          signal.throwIfAborted();
          const result = await this.runTest(tool, test, data);
          signal.throwIfAborted();
          onResult(result);
        }
      }
    };
    try {
      await Promise.all(Array.from({ length: Math.max(1, this.options.parallel) }, worker));
    } finally {
      this.staging.close();
    }
  }

  private async runTest(tool: LoadedTool, test: ToolTest, data: ToolTestDataLocator): Promise<ToolTestResult> {
    const { clock } = this.deps;
    const { signal } = this.options;
    const startedAt = clock.monotonic();
    const allowedMs =
      this.options.timeoutMs ?? (test.maxSeconds === undefined ? TOOL_TEST_TIMEOUT_MS : test.maxSeconds * 1000);
    const limit = startDeadline(clock, allowedMs, signal);
    const base = { tool: tool.id, version: tool.version, file: tool.file, number: test.number };
    let result: AttemptResult;
    try {
      result = await this.attempt(tool, test, data, limit.signal);
    } catch (error) {
      const late = limit.signal.aborted && !signal.aborted;
      result =
        error instanceof ToolTestInputUploadError && error.kind === 'not-run'
          ? { ...createEmptyTestOutputCheckResult(), notRun: [error.message] }
          : late
            ? { problems: [`the test did not finish within ${allowedMs / 1000} s`], notRun: [] }
            : { problems: [describeError(error)], notRun: [], broken: !(error instanceof ToolTestInputUploadError) };
    } finally {
      limit.cancel();
    }
    const seconds = (clock.monotonic() - startedAt) / 1000;
    const { problems, notRun, inputs, job, broken } = result;
    const status = inverted(statusOf(problems, notRun, broken ?? false), test);
    return {
      ...base,
      status: status.status,
      seconds,
      problems: status.problem !== undefined ? [status.problem] : status.status === 'success' ? [] : problems,
      notRun,
      ...(inputs === undefined ? {} : { inputs }),
      ...(job ? { job } : {}),
    };
  }

  /** Stores the test's credentials, and returns the ids of their groups. */
  private saveCredentials(tool: LoadedTool, test: ToolTest): Promise<string[]> {
    const saving = (test.credentials ?? []).map(async (values) => {
      const service = tool.credentials?.find(({ name }) => name === values.name);
      if (!service) throw new Error(`the test has credentials for "${values.name}", which the tool does not declare`);
      const group = { ...values, name: `test ${test.number}` };
      return (await this.deps.accounts.toolCredentials.save(this.options.account, tool, service, group)).id;
    });
    return Promise.all(saving);
  }

  private async attempt(
    tool: LoadedTool,
    test: ToolTest,
    data: ToolTestDataLocator,
    signal: AbortSignal,
  ): Promise<AttemptResult> {
    if (test.problems.length > 0) {
      const problems = test.problems.map(({ line, message }) => `the test (line ${line}) is invalid: ${message}`);
      return { problems, notRun: [], broken: true };
    }
    const planned = planTestInputs(tool.inputs, test.inputs);
    if (planned.notRun.length > 0) return { ...createEmptyTestOutputCheckResult(), notRun: planned.notRun };
    if (planned.unknown.length > 0 && tool.rules.testNamesStrict) {
      return {
        problems: [`the test sets parameters that the tool does not have: ${planned.unknown.join(', ')}`],
        notRun: [],
        broken: true,
      };
    }
    const files = await Promise.all(planned.files.map((file) => this.staging.file(file, data, signal)));
    const collections = await Promise.all(
      planned.collections.map((collection) => this.staging.collection(collection, data, signal)),
    );
    const inputs = fillToolTestInputPlaceholders(planned.state, {
      file: (index) => ({ src: 'hda', id: files[index] ?? '' }),
      collection: (index) => ({ src: 'hdca', id: collections[index] ?? '' }),
    }) as JsonObject;
    const refused = (reason: string): AttemptResult =>
      test.expectFailure
        ? { ...createEmptyTestOutputCheckResult(), inputs }
        : { problems: [`the tool refused the inputs: ${reason}`], notRun: [], inputs };
    const credentials = await this.saveCredentials(tool, test);
    const view = await this.staging.view();
    await this.deps.datasets.refreshMetadata(view, inputs);
    let submitted: Awaited<ReturnType<JobService['submit']>>;
    try {
      const { toolbox, blobs, tables } = this.deps;
      const plan = await planToolRunAsync(
        toolbox,
        tool,
        inputs,
        createToolParameterDataLookup(view, this.options.history, { blobs, tables }),
      );
      if ('errors' in plan) {
        return refused(
          Object.entries(plan.errors)
            .map(([name, reason]) => `${name}: ${reason}`)
            .join(' '),
        );
      }
      submitted = await this.deps.jobs.submit(this.options.account, plan.submissions, plan.implicit, { credentials });
    } catch (error) {
      return refused(describeError(error));
    }
    try {
      await Promise.all(submitted.map(({ job }) => this.staging.whenEnded(job, signal)));
    } catch (error) {
      const isRunning = submitted.some(({ job }) => this.deps.jobs.local(job)?.state === 'running');
      const cancelling = submitted.map(({ job }) =>
        this.deps.jobs.cancel(this.options.account, job, 'the test timed out or was interrupted'),
      );
      await Promise.allSettled(cancelling);
      // As in Galaxy, a job that exceeds the test's own limit has failed.
      const hasOwnLimit = test.maxSeconds !== undefined && this.options.timeoutMs === undefined;
      if (signal.aborted && isRunning && test.expectFailure && hasOwnLimit)
        return { ...createEmptyTestOutputCheckResult(), inputs };
      throw error;
    }
    return {
      ...(await this.verify(tool, test, submitted, data, signal)),
      inputs,
    };
  }

  private async verify(
    tool: LoadedTool,
    test: ToolTest,
    jobs: Awaited<ReturnType<JobService['submit']>>,
    data: ToolTestDataLocator,
    signal: AbortSignal,
  ): Promise<AttemptResult> {
    const view = await this.staging.view();
    const records = jobs.flatMap(({ job }) => view.get('job', job) ?? []);
    const [first] = records;
    if (first === undefined) return { problems: ['no job was submitted'], notRun: [], broken: true };
    const jobInfo = await this.getJobInfo(records.find(({ outcome }) => outcome?.state !== 'ok') ?? first);
    const result: AttemptResult = { ...createEmptyTestOutputCheckResult(), job: jobInfo };
    this.verifyExitStatus(test, records, jobInfo, result);
    this.verifyTexts(test, jobInfo, first.outcome, result);
    // Check the outputs of a failed job only if the test expects the failure.
    if (result.problems.length > 0 && !test.expectFailure) return result;
    const list = await readDiscoveredOutputList(this.deps.blobs, first.outcome ?? {});
    const outputs = new ToolTestJobOutputs(view, first, {
      blobs: this.deps.blobs,
      found: list?.datasets.map(({ key }) => key) ?? [],
      implicit: jobs.find((one) => one.implicit !== undefined)?.implicit ?? {},
    });
    if (test.expectNumOutputs !== undefined && test.expectNumOutputs !== outputs.count) {
      result.problems.push(
        `the number of outputs is ${outputs.count}, but ${test.expectNumOutputs} was expected (${outputs.names})`,
      );
    }
    const context = { data, signal, download: (url: string) => this.staging.download(url, signal) };
    for (const [index, expected] of test.outputs.entries()) {
      // Old tests may use any name for an output, so fall back to its position.
      const produced = outputs.dataset(expected.name) ?? outputs.datasetAt(index);
      if (produced === undefined) {
        result.problems.push(`there is no output ${expected.name}; there are: ${outputs.names}`);
        continue;
      }
      add(result, await verifyTestOutputDataset(expected.name, expected, produced, context));
      const { discovered, count } = expected;
      const found = outputs.countOf(expected.name);
      if (count !== undefined && count !== found) {
        result.problems.push(
          `${expected.name}: the number of datasets, including discovered ones, is ${found} instead of ${count}`,
        );
      }
      for (const one of discovered) {
        const what = `${expected.name} → ${one.designation}`;
        const dataset = outputs.discovered(expected.name, one.designation);
        if (dataset === undefined) result.problems.push(`${what}: the dataset was not discovered`);
        else add(result, await verifyTestOutputDataset(what, one, dataset, context));
      }
    }
    const inOrder = tool.rules.elementOrder;
    for (const expected of test.collections)
      await this.verifyCollection(expected, outputs, { ...context, inOrder }, result);
    return result;
  }

  private verifyExitStatus(
    test: ToolTest,
    records: readonly JobRecord[],
    jobInfo: ToolTestJobInfo,
    result: AttemptResult,
  ): void {
    const failed = records.filter(({ outcome }) => outcome?.state !== 'ok');
    const message = records.map(({ outcome }) => outcome?.message).find((one) => one !== undefined && one !== '');
    if (failed.length > 0 && !test.expectFailure) {
      result.problems.push(
        `the job ended as "${jobInfo.state}" (exit code ${jobInfo.exitCode ?? 'none'})${message ? `: ${message}` : ''}`,
      );
    }
    if (failed.length === 0 && test.expectFailure) result.problems.push('the job was expected to fail, and did not');
    if (test.expectExitCode !== undefined && test.expectExitCode !== jobInfo.exitCode) {
      result.problems.push(`the exit code is ${jobInfo.exitCode ?? 'none'}, not ${test.expectExitCode}`);
    }
  }

  private verifyTexts(
    test: ToolTest,
    jobInfo: ToolTestJobInfo,
    outcome: JobRecord['outcome'],
    result: AttemptResult,
  ): void {
    // Prepend the job's message (such as a matched <stdio> rule) to the tool's own output.
    const said = outcome?.message;
    const prefix = said ? `${said}\n` : '';
    const texts = [
      ['the command', test.command, jobInfo.commandLine],
      ['standard output', test.stdout, `${prefix}${jobInfo.stdout}`],
      ['standard error', test.stderr, `${prefix}${jobInfo.stderr}`],
      ['the version', test.commandVersion, outcome?.toolVersion],
    ] as const;
    for (const [what, assertions, text] of texts) {
      if (!assertions) continue;
      if (text === undefined) {
        result.notRun.push(`${what}: the job did not record it`);
        continue;
      }
      const { problems, notRun } = checkAssertions(new ToolTestFile(Buffer.from(text), what), assertions);
      result.problems.push(...problems.map((one) => `${what}: ${one}`));
      result.notRun.push(...notRun.map((one) => `${what}: ${one}`));
    }
  }

  private async verifyCollection(
    expected: ExpectedToolTestCollection,
    outputs: ToolTestJobOutputs,
    context: Context,
    result: AttemptResult,
  ): Promise<void> {
    const { name, type, count, elements } = expected;
    const collection = outputs.collection(name);
    if (collection === undefined) {
      result.problems.push(`there is no output collection ${name}; there are: ${outputs.names}`);
      return;
    }
    if (type !== undefined && type !== collection.collectionType) {
      result.problems.push(`${name}: the collection type is ${collection.collectionType}, not ${type}`);
    }
    const found = outputs.elementsOf(collection);
    if (count !== undefined && found.size !== count) {
      result.problems.push(
        `${name}: the number of elements is ${found.size}, not ${count} (${[...found.keys()].join(', ')})`,
      );
    }
    await this.verifyElements(name, elements, collection, outputs, context, result);
  }

  private async verifyElements(
    what: string,
    expected: readonly ExpectedToolTestCollectionElement[],
    collection: CollectionRecord,
    outputs: ToolTestJobOutputs,
    context: Context,
    result: AttemptResult,
  ): Promise<void> {
    const found = outputs.elementsOf(collection);
    const identifiers = [...found.keys()];
    if (
      context.inOrder &&
      !isInOrder(
        expected.map(({ identifier }) => identifier),
        identifiers,
      )
    ) {
      result.problems.push(`${what}: the elements are not in the expected order: ${identifiers.join(', ')}`);
    }
    for (const element of expected) {
      const here = `${what} → ${element.identifier}`;
      const one = found.get(element.identifier);
      if (one === undefined) {
        result.problems.push(`${here}: there is no such element; there are: ${[...found.keys()].join(', ') || 'none'}`);
      } else if ('inner' in one) {
        if (element.count !== undefined && outputs.elementsOf(one.inner).size !== element.count) {
          result.problems.push(
            `${here}: the number of elements is ${outputs.elementsOf(one.inner).size}, not ${element.count}`,
          );
        }
        await this.verifyElements(here, element.elements, one.inner, outputs, context, result);
      } else if (element.elements.length > 0 || (element.count ?? 1) !== 1) {
        result.problems.push(`${here}: the element is a dataset, not a collection`);
      } else {
        add(result, await verifyTestOutputDataset(here, element, one.dataset, context));
      }
    }
  }

  private async getJobInfo(job: JobRecord): Promise<ToolTestJobInfo> {
    const { outcome } = job;
    return {
      id: job.id,
      state: outcome?.state ?? 'new',
      exitCode: outcome?.exitCode ?? null,
      commandLine: outcome?.commandLine ?? '',
      stdout: await this.textOf(outcome?.stdoutBlob, outcome?.stdout ?? ''),
      stderr: await this.textOf(outcome?.stderrBlob, outcome?.stderr ?? ''),
    };
  }

  private async textOf(blob: string | undefined, head: string): Promise<string> {
    if (blob === undefined || !this.deps.blobs.has(blob)) return head;
    return new ToolTestFile(this.deps.blobs.path(blob), 'log').text;
  }
}

interface Context extends ToolTestVerifyContext {
  /** Whether collection elements must be in the order that the test lists them. */
  inOrder: boolean;
}

interface AttemptResult extends ToolTestOutputCheckResult {
  inputs?: JsonValue;
  job?: ToolTestJobInfo;
  /** True if the test could not be executed, as opposed to producing wrong output. */
  broken?: boolean;
}

function isInOrder(expected: readonly string[], found: readonly string[]): boolean {
  const places = expected.map((identifier) => found.indexOf(identifier)).filter((place) => place >= 0);
  return places.every((place, index) => index === 0 || place > (places[index - 1] ?? -1));
}

function add(result: AttemptResult, { problems, notRun }: ToolTestOutputCheckResult): void {
  result.problems.push(...problems);
  result.notRun.push(...notRun);
}

function statusOf(problems: readonly string[], notRun: readonly string[], broken: boolean): ToolTestStatus {
  if (problems.length > 0) return broken ? 'error' : 'failure';
  return notRun.length > 0 ? 'skip' : 'success';
}

/** Inverts the status for `expect_test_failure`, which tests of the test framework itself use. */
function inverted(
  status: ToolTestStatus,
  { expectTestFailure }: ToolTest,
): { status: ToolTestStatus; problem?: string } {
  if (!expectTestFailure || status === 'skip') return { status };
  if (status === 'success') return { status: 'failure', problem: 'the test was expected to fail, and passed' };
  return { status: 'success' };
}
