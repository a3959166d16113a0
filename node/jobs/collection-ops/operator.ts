/**
 * Runs collection operations on the account's home node. An operation needs no process, queue position or slot: it is a
 * single write to the account log, made as soon as its inputs are known.
 */

import { Readable } from 'node:stream';
import { type Inspected, mainFile } from '../../../protocol/account/entries.js';
import type { AccountView, DatasetRecord, JobRecord } from '../../../protocol/account/records.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import { hasIntact } from '../../../protocol/blobs/integrity.js';
import type { AccountLog, LeaseSource } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import type { StoreOp } from '../../../protocol/runtime/store/store.js';
import { type LooksDeps, look } from '../../data/datasets/looks.js';
import { nullContent, storeNull } from '../../data/datasets/value-content.js';
import type { LinkedFiles } from '../../data/file-sources/linked-files.js';
import { compressionOf, readPackedPrefix, readPrefix } from '../../formats/datatypes/prefix.js';
import { inputDatasets } from '../dispatch/readiness.js';
import { outcomeEpoch } from '../handover/guest-jobs.js';
import { checkMade, operationDrafts } from './drafts.js';
import { type Asking, Inputs, impossible, type Made } from './elements.js';
import { filesRead, type Operation, operationOf } from './operations.js';
import { operationReadiness } from './readiness.js';
import { selectionOf } from './selection.js';
import { skippedResult, withNulls, withOutputChanges } from './step-effects.js';

export interface OperatorDeps {
  log: Pick<AccountLog, 'append' | 'view'>;
  leases: Pick<LeaseSource, 'current'>;
  blobs: Pick<BlobStore, 'has' | 'path' | 'put' | 'verify'>;
  /** Reads the metadata of a dataset whose datatype a workflow step changes. */
  datatypes?: LooksDeps['datatypes'];
  links: Pick<LinkedFiles, 'path'>;
  /** Evaluates the job of an expression tool. */
  evaluate?(view: AccountView, job: JobRecord): Promise<Made>;
  clock: Clock;
}

/** Maximum size of a file that an operation reads. It allows long identifiers for the largest collection. */
const FILE_BYTES_MAX = 16 * 1024 ** 2;

export class Operator {
  constructor(
    private readonly deps: OperatorDeps,
    /** PeerId of this node. */
    private readonly executor: string,
  ) {}

  /**
   * Rejects an operation that is already known to fail, before anything is written.
   * @throws `operations/impossible`
   */
  async check(view: AccountView, tool: string, job: Asking): Promise<void> {
    const operation = operationOf(tool);
    if (operation === undefined) return;
    const needed = new Set<string>();
    const hasBlob = (blob: string) => {
      needed.add(blob);
      return this.deps.blobs.has(blob);
    };
    const context = { peerId: this.executor, hasBlob, isPaused: () => false };
    const ready = operationReadiness(view, job, operation, context);
    if (ready.is === 'failed') throw impossible(ready.reason.replace(/\.$/, ''));
    // Skip the check if a file is damaged. The job fetches the file again and is validated then.
    for (const blob of needed) if (!(await hasIntact(this.deps.blobs, blob))) return;
    if (ready.is === 'ready') checkMade(operation.make(await this.inputs(view, job, operation)));
  }

  /**
   * Runs the operation and commits `also` with its outcome.
   * @throws `operations/impossible`, or an account log error
   */
  async perform(account: string, id: string, attempt: number, also: readonly StoreOp[]): Promise<void> {
    const { log, leases, blobs, clock } = this.deps;
    const before = await log.view(account);
    const submitted = before.get('job', id);
    const operation = submitted && (operationOf(submitted.tool) ?? (await this.evaluated(before, submitted)));
    const texts = submitted && operation ? await this.texts(before, submitted, operation) : new Map<string, string>();
    const finish =
      submitted && operation && (await this.stepEffects(submitted, operation, new Inputs(before, submitted, texts)));
    // A standalone node has epoch 0. It needs no element list, because no other home node can run its operations.
    const isRecorded = submitted && finish && !submitted.skipped && (leases.current(account)?.epoch ?? 0) > 0;
    const selection = isRecorded ? selectionOf(before, finish(new Inputs(before, submitted, texts))) : undefined;
    const list = selection && (await blobs.put(Readable.from([Buffer.from(selection)])));
    let isStale = false;
    await log.append(account, (now) => {
      const job: JobRecord | undefined = now.get('job', id);
      if (job === undefined || operation === undefined || job.outcome || job.cancelled) {
        return { drafts: [], also: [...also] };
      }
      const epoch = outcomeEpoch(leases.current(account)) ?? 0;
      const by = { epoch, attempt, executor: this.executor, endedAt: clock.now() };
      const result = (finish ?? operation.make)(new Inputs(now, job, texts));
      isStale = selection !== undefined && selection !== selectionOf(now, result);
      if (isStale) return [];
      const ending = list ? { ...by, found: { blob: list.blob, size: list.size } } : by;
      return { drafts: operationDrafts(now, job, result, ending), also: [...also] };
    });
    // Start over if an input changed while the element list was being stored.
    if (isStale) await this.perform(account, id, attempt, also);
  }

  private async evaluated(view: AccountView, job: JobRecord): Promise<Operation | undefined> {
    const result = await this.deps.evaluate?.(view, job);
    return result && { needs: 'ends', make: () => result };
  }

  /**
   * Wraps the operation to apply its workflow step's actions. Reads files in advance, as the log append is synchronous.
   */
  private async stepEffects(job: JobRecord, operation: Operation, before: Inputs): Promise<Operation['make']> {
    const { blobs, links, datatypes } = this.deps;
    if (job.skipped) {
      const content = nullContent(await storeNull(blobs));
      return (inputs) => skippedResult(() => operation.make(inputs), content);
    }
    const nullOutput = operation.nullOutput?.(before);
    const nothing = nullOutput && nullContent(await storeNull(blobs));
    const make = nothing ? (inputs: Inputs) => withNulls(operation.make(inputs), nothing, nullOutput) : operation.make;
    if (job.outputChanges === undefined) return make;
    const wanted = new Map<string, [DatasetRecord, string]>();
    withOutputChanges(
      make(before),
      job,
      before,
      (dataset, type) => void wanted.set(dataset.id + type, [dataset, type]),
    );
    const inspected = new Map<string, Inspected>();
    for (const [key, [dataset, type]] of wanted) {
      const file = mainFile(before.content(dataset));
      if (file === undefined || datatypes === undefined) continue;
      try {
        const path = file.linked ? await links.path(file.linked, dataset.name) : blobs.path(file.id);
        inspected.set(key, await look({ datatypes }, { id: file.id, path }, type));
      } catch (error) {
        throw impossible(`"${dataset.name}" cannot be read as ${type}: ${describeError(error)}`);
      }
    }
    return (inputs) => withOutputChanges(make(inputs), job, inputs, ({ id }, type) => inspected.get(id + type));
  }

  private async inputs(view: AccountView, job: Asking, operation: Operation): Promise<Inputs> {
    return new Inputs(view, job, await this.texts(view, job, operation));
  }

  private async texts(view: AccountView, job: Asking, operation: Operation): Promise<Map<string, string>> {
    const datasets = inputDatasets(view, job).flatMap(({ dataset }) => dataset ?? []);
    const texts = new Map<string, string>();
    for (const { dataset, file } of filesRead(operation, view, job.inputs, datasets)) {
      const { blobs, links } = this.deps;
      const path = file.linked ? await links.path(file.linked, dataset.name) : blobs.path(file.id);
      texts.set(dataset.id, await this.read(path, dataset.name));
    }
    return texts;
  }

  private async read(path: string, name: string): Promise<string> {
    const plain = await readPrefix(path, FILE_BYTES_MAX);
    const compression = compressionOf(plain.bytes);
    if (compression === 'xz') throw impossible(`"${name}" is compressed with xz, which this tool cannot read`);
    const prefix = compression ? await readPackedPrefix(path, compression, FILE_BYTES_MAX) : plain;
    if (prefix?.truncated) throw impossible(`"${name}" is larger than ${FILE_BYTES_MAX / 1024 ** 2} MiB`);
    return prefix?.bytes.toString('utf8') ?? '';
  }
}
