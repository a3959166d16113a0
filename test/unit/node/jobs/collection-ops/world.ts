/**
 * Test fixture for collection operations: a job manager with the bundled tools, and dataset and collection builders.
 */

import { buildElementTreeDrafts, type ElementTree } from '../../../../../node/data/collections/collection-drafts.js';
import { createDatatypes } from '../../../../../node/formats/datatypes/datatype-registry.js';
import type { SubmittedJob } from '../../../../../node/jobs/job.js';
import { createToolContext } from '../../../../../node/jobs/submit/tool-context.js';
import { planToolRun } from '../../../../../node/jobs/submit/tool-run.js';
import type { Toolbox } from '../../../../../node/toolbox/tool.js';
import { createToolbox } from '../../../../../node/toolbox/toolbox.js';
import type { JsonObject } from '../../../../../protocol/account/entry.js';
import { type AccountView, getDatasetContent } from '../../../../../protocol/account/records.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { ANNA, HISTORY, nextId, World } from '../../../../fixtures/node/jobs/world.js';

let bundled: Promise<Toolbox> | undefined;

/**
 * A collection's contents by element identifier: a string is a dataset with that text, an object is a nested
 * collection.
 */
export interface Shape {
  [identifier: string]: string | Shape;
}

export class OperationWorld {
  private constructor(
    readonly fixture: World,
    private readonly toolbox: Toolbox,
  ) {}

  static async open(): Promise<OperationWorld> {
    bundled ??= createToolbox({ datatypes: createDatatypes(), log: silentLogger }, { folders: [] });
    const toolbox = await bundled;
    const fixture = await World.create();
    fixture.deps = { toolbox };
    await fixture.open();
    await fixture.log.append(ANNA, () => [
      { type: 'history.created', payload: { id: HISTORY, name: 'one', createdAt: 1 } },
    ]);
    return new OperationWorld(fixture, toolbox);
  }

  /**
   * Creates a dataset containing `text`. If the overrides name a `job`, the dataset has no content until that job
   * finishes.
   */
  async dataset(text: string, overrides: JsonObject = {}): Promise<string> {
    const id = nextId();
    const { blob, size } = await this.fixture.blobs.put(once(Buffer.from(text)));
    const content = {
      state: 'ok',
      extension: 'txt',
      files: [{ role: 'primary', path: '', blob, size }],
      size,
      peek: text,
      blurb: '',
      info: '',
      metadata: {},
    };
    await this.fixture.log.append(ANNA, (now) => [
      {
        type: 'dataset.created',
        payload: {
          id,
          history: HISTORY,
          hid: now.nextHid(HISTORY),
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

  async collection(collectionType: string, shape: Shape, overrides: JsonObject = {}): Promise<string> {
    const level = async (inner: Shape): Promise<ElementTree> => {
      const made: ElementTree = [];
      for (const [identifier, one] of Object.entries(inner)) {
        if (typeof one !== 'string') made.push({ identifier, inner: await level(one) });
        else made.push({ identifier, kind: 'dataset', id: /^[0-9a-f]{16}$/.test(one) ? one : await this.dataset(one) });
      }
      return made;
    };
    const id = nextId();
    const members = await level(shape);
    await this.fixture.log.append(ANNA, (now) => {
      const base = { history: HISTORY, hid: now.nextHid(HISTORY), createdAt: 1, collectionType };
      const payload = { ...base, id, name: `a ${collectionType}`, elements: [], ...overrides };
      return [{ type: 'collection.created', payload }, ...buildElementTreeDrafts(id, members, base)];
    });
    return id;
  }

  async run(tool: string, inputs: JsonObject): Promise<SubmittedJob[]> {
    const found = this.toolbox.tool(tool);
    if (found === undefined) throw new Error(`tool ${tool} was not found`);
    const view = await this.fixture.view();
    const context = createToolContext(view, HISTORY, { blobs: this.fixture.blobs, tables: { table: () => undefined } });
    const plan = planToolRun(this.toolbox, found, inputs, context);
    if ('errors' in plan) throw new Error(JSON.stringify(plan.errors));
    return this.fixture.jobs.submit(ANNA, plan.submissions, plan.implicit);
  }

  /** Runs a tool and returns the contents of each output. For a mapped run, returns the implicit collections. */
  async runAndRead(tool: string, inputs: JsonObject): Promise<Record<string, string | Shape>> {
    const [first] = await this.run(tool, inputs);
    const view = await this.fixture.view();
    const { outputs = {}, collections = {}, implicit } = first ?? {};
    if (implicit) return Object.fromEntries(Object.entries(implicit).map(([name, id]) => [name, shapeOf(view, id)]));
    return {
      ...Object.fromEntries(Object.entries(collections).map(([name, id]) => [name, shapeOf(view, id)])),
      ...Object.fromEntries(Object.entries(outputs).map(([name, id]) => [name, readPeek(view, id)])),
    };
  }
}

export const hda = (id: string) => ({ src: 'hda', id });
export const hdca = (id: string) => ({ src: 'hdca', id });

export function shapeOf(view: AccountView, id: string): Shape {
  const record = view.get('collection', id);
  return Object.fromEntries(
    (record?.elements ?? []).map((one) => [
      one.identifier,
      one.kind === 'dataset' ? readPeek(view, one.id) : shapeOf(view, one.id),
    ]),
  );
}

function readPeek(view: AccountView, id: string): string {
  const record = view.get('dataset', id);
  return (record && getDatasetContent(view, record)?.peek) ?? '(nothing)';
}

async function* once(bytes: Uint8Array): AsyncIterable<Uint8Array> {
  yield bytes;
}
