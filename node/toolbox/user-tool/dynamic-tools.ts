/**
 * Dynamic tools, which administrators add through the API for all users. Like installed wrappers, they are local to
 * this node. They run in a sandbox like user-defined tools, because a Galaxy administrator need not have shell access
 * to the machine.
 */
import { isDeepStrictEqual } from 'node:util';
import { z } from 'zod';
import type { JsonObject } from '../../../protocol/account/entry.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import { type KeyValueStore, parseStoredJson } from '../../../protocol/runtime/store/store.js';
import { deriveDatasetUuid } from '../../formats/uuid.js';
import { NODE_DATABASE_NAMESPACES } from '../../namespaces.js';
import { toolErrors } from '../errors.js';
import type { Toolbox } from '../tool.js';
import { isCheetahYamlTool } from './cheetah-tool.js';

const row = z.object({
  id: z.string(),
  uuid: z.string(),
  createdAt: z.number(),
  active: z.boolean(),
  hidden: z.boolean(),
  representation: z.record(z.string(), z.json()).transform((value) => value as JsonObject),
});
export type DynamicTool = Readonly<z.output<typeof row>>;

const BYTES_MAX = 256 * 1024;
const TOOLS_MAX = 1000;

export interface AdminDynamicToolServiceDeps {
  store: Pick<KeyValueStore, 'commit' | 'iterate'>;
  ids: { next(): string };
  clock: Pick<Clock, 'now'>;
  toolbox: Pick<Toolbox, 'ofUser' | 'checkExpressions' | 'tool' | 'place'>;
}

export class AdminDynamicToolService implements LifecycleService {
  private readonly all = new Map<string, DynamicTool>();

  constructor(private readonly deps: AdminDynamicToolServiceDeps) {}

  async start(): Promise<void> {
    for await (const [id, value] of this.deps.store.iterate(NODE_DATABASE_NAMESPACES.dynamicTools)) {
      const found = row.safeParse(parseStoredJson(value));
      if (found.success) this.all.set(id, found.data);
    }
    this.deps.toolbox.place?.(this.list());
  }

  /** Lists the active dynamic tools, newest first. */
  list(): DynamicTool[] {
    return [...this.all.values()].filter(({ active }) => active).sort((a, b) => b.createdAt - a.createdAt);
  }

  /**
   * Returns a dynamic tool by id or UUID, even if it is deactivated.
   * @throws `toolbox/dynamic-tool-unknown`
   */
  get(name: string): DynamicTool {
    const found = this.all.get(name) ?? [...this.all.values()].find(({ uuid }) => uuid === name.toLowerCase());
    if (found === undefined) throw toolErrors('dynamic-tool-unknown', { id: name });
    return found;
  }

  /**
   * Validates and stores a dynamic tool. Returns the existing tool if an identical one is active.
   * @throws loader errors, `toolbox/user-tools-off`, `toolbox/user-tool-large`, `toolbox/dynamic-tools-many`,
   * `toolbox/tool-there`
   */
  async create(
    request: Pick<DynamicTool, 'representation' | 'active' | 'hidden'> & { uuid?: string | undefined },
  ): Promise<DynamicTool> {
    const { toolbox, ids, clock } = this.deps;
    const { representation, active, hidden } = request;
    const bytes = Buffer.byteLength(JSON.stringify(representation));
    if (bytes > BYTES_MAX) throw toolErrors('user-tool-large', { bytes, max: BYTES_MAX });
    const id = ids.next();
    const uuid = request.uuid?.toLowerCase() ?? deriveDatasetUuid(id);
    const tool = toolbox.ofUser?.(uuid, rewriteClassToGalaxyUserTool(representation), { isFromAdmin: true });
    if (tool === undefined) throw toolErrors('user-tools-off');
    await toolbox.checkExpressions?.(tool);
    const same = this.list().find((one) => isDeepStrictEqual(one.representation, representation));
    if (same && (request.uuid === undefined || same.uuid === uuid)) return same;
    const name = getDynamicToolId({ uuid, representation });
    const existing = toolbox.tool(name, tool.version);
    if (existing || [...this.all.values()].some((one) => one.uuid === uuid)) {
      throw toolErrors('tool-there', { id: existing ? name : uuid, version: tool.version });
    }
    if (this.all.size >= TOOLS_MAX) throw toolErrors('dynamic-tools-many', { max: TOOLS_MAX });
    return this.put({ id, uuid, createdAt: clock.now(), active, hidden, representation });
  }

  /**
   * Deactivates a dynamic tool. It is no longer listed, and its queued jobs fail.
   * @throws `toolbox/dynamic-tool-unknown`
   */
  async deactivate(name: string): Promise<DynamicTool> {
    return this.put({ ...this.get(name), active: false });
  }

  private async put(one: DynamicTool): Promise<DynamicTool> {
    await this.deps.store.commit([
      { ns: NODE_DATABASE_NAMESPACES.dynamicTools, key: one.id, value: JSON.stringify(one) },
    ]);
    this.all.set(one.id, one);
    this.deps.toolbox.place?.(this.list());
    return one;
  }
}

/** Rewrites `class: GalaxyTool` (administrators' tools) to `GalaxyUserTool`, unless it has a Cheetah command. */
export function rewriteClassToGalaxyUserTool(representation: JsonObject): JsonObject {
  if (isCheetahYamlTool(representation)) return representation;
  return representation.class === 'GalaxyTool' ? { ...representation, class: 'GalaxyUserTool' } : representation;
}

/** Returns the tool id that job requests use: the declared id, or else the UUID. */
export function getDynamicToolId({ uuid, representation }: Pick<DynamicTool, 'uuid' | 'representation'>): string {
  return typeof representation.id === 'string' ? representation.id : uuid;
}
