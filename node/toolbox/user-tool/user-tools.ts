/**
 * Manages user-defined tools. They are stored in the account log, so they move with the account. Only their owner can
 * see and run them, and always in a sandbox (`confine`, jobs/run-spec.ts). Editing creates a new tool and deactivates
 * the old one, so existing jobs keep their definition.
 */

import type { JsonObject } from '../../../protocol/account/entry.js';
import { listRecordGroup, type RecordGrouping } from '../../../protocol/account/record-groups.js';
import type { AccountView, UserToolRecord } from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { deriveDatasetUuid } from '../../formats/uuid.js';
import { toolErrors } from '../errors.js';
import { assertCompiledRegexSizeWithinLimit } from '../parameters/pattern-limit.js';
import type { Tool, Toolbox } from '../tool.js';

export interface UserToolsDeps {
  log: Pick<AccountLog, 'view' | 'append'>;
  ids: { next(): string };
  clock: Pick<Clock, 'now'>;
  toolbox: Pick<Toolbox, 'ofUser' | 'checkExpressions'>;
  roles: { hasUserToolRole(account: string): boolean };
}

export interface UserToolCaller {
  admin: boolean;
  account: string | undefined;
}

export interface UserToolsOptions {
  /** Which users may add and run user-defined tools. `admins` includes those who have the role for it. */
  who: 'nobody' | 'admins' | 'everyone';
}

export interface UserTool {
  uuid: string;
  record: UserToolRecord;
}

/** Maximum size of a tool definition, leaving space for the rest of its log entry. */
const BYTES_MAX = 60 * 1024;
const ACTIVE_MAX = 200;

export class UserTools {
  constructor(
    private readonly deps: UserToolsDeps,
    private readonly options: UserToolsOptions,
  ) {}

  mayUse({ admin, account }: UserToolCaller): boolean {
    if (this.options.who !== 'admins') return this.options.who === 'everyone';
    return admin || (account !== undefined && this.deps.roles.hasUserToolRole(account));
  }

  /**
   * Checks that the caller may run those of the UUIDs that name the account's own tools, even deactivated ones.
   * @throws `toolbox/user-tools-off`
   */
  assertMayRun(view: AccountView, caller: UserToolCaller, uuids: readonly string[]): void {
    if (!this.mayUse(caller) && uuids.some((uuid) => find(view, uuid))) throw toolErrors('user-tools-off');
  }

  /** Lists an account's active or inactive tools, newest first. */
  list(view: AccountView, active: boolean): UserTool[] {
    return [...view.list('userTool')]
      .filter((record) => record.active === active)
      .map((record) => ({ uuid: getToolUuid(record), record }))
      .reverse();
  }

  /**
   * Returns an account's tool by UUID, even if it is deactivated.
   * @throws `toolbox/user-tool-unknown`
   */
  get(view: AccountView, uuid: string): UserTool {
    const found = find(view, uuid);
    if (found === undefined) throw toolErrors('user-tool-unknown', { uuid });
    return found;
  }

  /**
   * Loads the caller's active tool with this UUID, or returns undefined.
   * @throws `toolbox/user-tools-off`
   */
  tool(view: AccountView, caller: UserToolCaller, uuid: string): Tool | undefined {
    const found = find(view, uuid);
    if (found === undefined || !found.record.active) return undefined;
    if (!this.mayUse(caller)) throw toolErrors('user-tools-off');
    return loadAccountUserTool(this.deps.toolbox, view, uuid);
  }

  /**
   * Validates and loads a user-defined tool without storing it.
   * @throws loader errors, with line numbers in the definition's YAML form
   */
  async read(caller: UserToolCaller, representation: JsonObject): Promise<Tool> {
    if (!this.mayUse(caller)) throw toolErrors('user-tools-off');
    return this.load(deriveDatasetUuid(this.deps.ids.next()), representation);
  }

  async create(
    account: string,
    caller: UserToolCaller,
    given: { representation: JsonObject; active: boolean; hidden: boolean },
  ): Promise<UserTool> {
    if (!this.mayUse(caller)) throw toolErrors('user-tools-off');
    const { representation, active, hidden } = given;
    const id = this.deps.ids.next();
    await this.load(deriveDatasetUuid(id), representation);
    const payload = { id, createdAt: this.deps.clock.now(), representation, active, hidden };
    await this.deps.log.append(account, (view) => {
      if (this.list(view, true).length >= ACTIVE_MAX) throw toolErrors('user-tools-many', { max: ACTIVE_MAX });
      return [{ type: 'user_tool.created', payload }];
    });
    return this.get(await this.deps.log.view(account), deriveDatasetUuid(id));
  }

  /** Deactivates a tool. It is no longer listed, but its queued jobs still run. */
  async deactivate(account: string, uuid: string): Promise<void> {
    await this.deps.log.append(account, (view) => [
      { type: 'user_tool.updated', payload: { id: this.get(view, uuid).record.id, active: false } },
    ]);
  }

  private async load(uuid: string, representation: JsonObject): Promise<Tool> {
    const bytes = Buffer.byteLength(JSON.stringify(representation));
    if (bytes > BYTES_MAX) throw toolErrors('user-tool-large', { bytes, max: BYTES_MAX });
    assertCompiledRegexSizeWithinLimit(representation, 'The tool');
    const { toolbox } = this.deps;
    const tool = toolbox.ofUser?.(uuid, representation);
    if (tool === undefined) throw toolErrors('user-tools-off');
    if (tool.helpFormat === 'restructuredtext') throw toolErrors('user-tool-help');
    await toolbox.checkExpressions?.(tool);
    return tool;
  }
}

/** Loads an account's user-defined tool by UUID for a job, even if the tool is deactivated. */
export function loadAccountUserTool(
  toolbox: Pick<Toolbox, 'ofUser'>,
  view: AccountView,
  uuid: string,
): Tool | undefined {
  const found = find(view, uuid);
  return found && toolbox.ofUser?.(found.uuid, found.record.representation);
}

function getToolUuid({ id, uuid }: UserToolRecord): string {
  return uuid ?? deriveDatasetUuid(id);
}

const BY_UUID: RecordGrouping<'userTool'> = { kind: 'userTool', keyOf: getToolUuid };

function find(view: AccountView, uuid: string): UserTool | undefined {
  if (!/^[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}$/.test(uuid)) return undefined;
  const [record] = listRecordGroup(view, BY_UUID, uuid);
  return record && { uuid, record };
}
