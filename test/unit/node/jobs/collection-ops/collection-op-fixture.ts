/**
 * Test fixture for collection operations: a job manager with the bundled tools, and dataset and collection builders.
 */

import {
  buildElementTreeDrafts,
  type CollectionElementTree,
} from '../../../../../node/data/collections/collection-drafts.js';
import { createDatatypes } from '../../../../../node/formats/datatypes/datatype-registry.js';
import type { SubmittedJob } from '../../../../../node/jobs/job.js';
import { createToolParameterDataLookup } from '../../../../../node/jobs/submit/tool-context.js';
import { planToolRun } from '../../../../../node/jobs/submit/tool-run.js';
import type { Toolbox } from '../../../../../node/toolbox/tool.js';
import { createToolbox } from '../../../../../node/toolbox/toolbox.js';
import type { JsonObject } from '../../../../../protocol/account/entry.js';
import { type AccountView, getDatasetContent } from '../../../../../protocol/account/records.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import {
  ANNA_ACCOUNT_ID,
  JOB_HISTORY_ID,
  JobManagerFixture,
  nextId,
} from '../../../../fixtures/node/jobs/job-manager-fixture.js';

const textsByBlob = new Map<string, string>();
let bundled: Promise<Toolbox> | undefined;

/**
 * A collection's contents by element identifier: a string is a dataset with that text, an object is a nested
 * collection.
 */
export interface CollectionContents {
  [identifier: string]: string | CollectionContents;
}

export class CollectionOpFixture {
  private constructor(
    readonly fixture: JobManagerFixture,
    private readonly toolbox: Toolbox,
  ) {}

  static async open(): Promise<CollectionOpFixture> {
    bundled ??= createToolbox({ datatypes: createDatatypes(), log: silentLogger }, { folders: [] });
    const toolbox = await bundled;
    const fixture = await JobManagerFixture.create();
    fixture.deps = { toolbox };
    await fixture.open();
    await fixture.log.append(ANNA_ACCOUNT_ID, () => [
      { type: 'history.created', payload: { id: JOB_HISTORY_ID, name: 'one', createdAt: 1 } },
    ]);
    return new CollectionOpFixture(fixture, toolbox);
  }

  /**
   * Creates a dataset containing `text`. If the overrides name a `job`, the dataset has no content until that job
   * finishes.
   */
  async dataset(text: string, overrides: JsonObject = {}): Promise<string> {
    const id = nextId();
    const { blob, size } = await this.fixture.blobs.put(once(Buffer.from(text)));
    textsByBlob.set(blob, text);
    const content = {
      state: 'ok',
      extension: 'txt',
      files: [{ role: 'primary', path: '', blob, size }],
      size,
      peek: '',
      blurb: '',
      info: '',
      metadata: {},
    };
    await this.fixture.log.append(ANNA_ACCOUNT_ID, (now) => [
      {
        type: 'dataset.created',
        payload: {
          id,
          history: JOB_HISTORY_ID,
          hid: now.nextHid(JOB_HISTORY_ID),
          uuid: id,
          createdAt: 1,
          name: text.trim().slice(0, 20) || 'nothing',
          extension: 'txt',
          ...(overrides.job === undefined ? { content } : {}),
          ...overrides,
        },
      },
    ]);
    return id;
  }

  async collection(collectionType: string, shape: CollectionContents, overrides: JsonObject = {}): Promise<string> {
    const level = async (inner: CollectionContents): Promise<CollectionElementTree> => {
      const made: CollectionElementTree = [];
      for (const [identifier, one] of Object.entries(inner)) {
        if (typeof one !== 'string') made.push({ identifier, inner: await level(one) });
        else made.push({ identifier, kind: 'dataset', id: /^[0-9a-f]{16}$/.test(one) ? one : await this.dataset(one) });
      }
      return made;
    };
    const id = nextId();
    const members = await level(shape);
    await this.fixture.log.append(ANNA_ACCOUNT_ID, (now) => {
      const base = { history: JOB_HISTORY_ID, hid: now.nextHid(JOB_HISTORY_ID), createdAt: 1, collectionType };
      const payload = { ...base, id, name: `a ${collectionType}`, elements: [], ...overrides };
      return [{ type: 'collection.created', payload }, ...buildElementTreeDrafts(id, members, base)];
    });
    return id;
  }

  async run(tool: string, inputs: JsonObject): Promise<SubmittedJob[]> {
    const found = this.toolbox.tool(tool);
    if (found === undefined) throw new Error(`tool ${tool} was not found`);
    const view = await this.fixture.view();
    const context = createToolParameterDataLookup(view, JOB_HISTORY_ID, {
      blobs: this.fixture.blobs,
      tables: { table: () => undefined },
    });
    const plan = planToolRun(this.toolbox, found, inputs, context);
    if ('errors' in plan) throw new Error(JSON.stringify(plan.errors));
    return this.fixture.jobs.submit(ANNA_ACCOUNT_ID, plan.submissions, plan.implicit);
  }

  /** Runs a tool and returns the contents of each output. For a mapped run, returns the implicit collections. */
  async runAndRead(tool: string, inputs: JsonObject): Promise<Record<string, string | CollectionContents>> {
    const [first] = await this.run(tool, inputs);
    const view = await this.fixture.view();
    const { outputs = {}, collections = {}, implicit } = first ?? {};
    if (implicit)
      return Object.fromEntries(Object.entries(implicit).map(([name, id]) => [name, readCollectionContents(view, id)]));
    return {
      ...Object.fromEntries(Object.entries(collections).map(([name, id]) => [name, readCollectionContents(view, id)])),
      ...Object.fromEntries(Object.entries(outputs).map(([name, id]) => [name, readText(view, id)])),
    };
  }
}

export const toHdaInput = (id: string) => ({ src: 'hda', id });
export const toHdcaInput = (id: string) => ({ src: 'hdca', id });

export function readCollectionContents(view: AccountView, id: string): CollectionContents {
  const record = view.get('collection', id);
  return Object.fromEntries(
    (record?.elements ?? []).map((one) => [
      one.identifier,
      one.kind === 'dataset' ? readText(view, one.id) : readCollectionContents(view, one.id),
    ]),
  );
}

function readText(view: AccountView, id: string): string {
  const record = view.get('dataset', id);
  const content = record && getDatasetContent(view, record);
  if (content === undefined) return '(nothing)';
  return textsByBlob.get(content.files[0]?.blob ?? '') ?? `(${content.size} bytes of ${content.extension})`;
}

async function* once(bytes: Uint8Array): AsyncIterable<Uint8Array> {
  yield bytes;
}
