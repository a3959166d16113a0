/**
 * This folder lets users add file sources of their own, from the administrator's templates. This file checks one of
 * Galaxy's templates, decides what a user's values can influence, and renders it.
 */
import { isAbsolute, resolve } from 'node:path';
import { z } from 'zod';
import { badTemplateError } from './errors.js';
import { type RenderedSettings, SETTING_ROLES, type UserSourceType } from './source-settings.js';
import { FOLLOW_VARIABLE, secretFieldSchema, type TemplateVariables, variableFieldSchema } from './template-fields.js';
import {
  compileTemplateText,
  renderTemplateText,
  type TemplatePart,
  type TemplateScope,
  type TemplateValue,
  toBoolean,
} from './template-text.js';

const FIELDS_MAX = 50;
/** The size of a definition that can be stored twice in a log entry, beside the secrets. */
const PORTABLE_BYTES_MAX = 6144;
const USER_DETAILS = ['username', 'email', 'id'] as const;
export const TEMPLATE_DELIMITER_KEYS = ['template_start', 'template_end'];

export const templateDefinitionSchema = z.object({
  id: z.union([z.string().min(1).max(200), z.number().transform(String)]),
  version: z.number().int().nonnegative().default(0),
  name: z.string().nullish(),
  description: z.string().nullish(),
  hidden: z.boolean().default(false),
  variables: z.array(variableFieldSchema).max(FIELDS_MAX),
  secrets: z.array(secretFieldSchema).max(FIELDS_MAX),
  configuration: z.record(z.string(), z.unknown()),
});
export type TemplateDefinition = z.output<typeof templateDefinitionSchema>;

export interface TemplateInputs {
  variables: TemplateVariables;
  secrets: Readonly<Record<string, string>>;
  user: Record<(typeof USER_DETAILS)[number], string>;
}

const reads = (parts: readonly TemplatePart[], scopes: RegExp) =>
  parts.some(({ uses }) => uses.some((name) => scopes.test(name)));
const FROM_USER = /^(variables|secrets|user)\./;
const FROM_FORM = /^(variables|secrets)\./;

export class FileSourceTemplate {
  readonly type: UserSourceType;
  /** Whether a user's values can change the host or the port. */
  readonly hasUserHost: boolean;
  /** The definition without its help texts, if it has nothing that must stay at this node. */
  readonly portable: TemplateDefinition | undefined;
  /** Whether a user's address or public name selects among the administrator's folders or accounts. */
  readonly trustsNames: boolean;
  /** The local folder that contains the folders of all users. */
  readonly folder: string | undefined;
  private readonly settings = new Map<string, TemplatePart[]>();

  /**
   * `environment` has the administrator's values.
   * @throws `user-sources/bad-template`
   */
  constructor(
    readonly definition: TemplateDefinition,
    private readonly environment: ReadonlyMap<string, string> = new Map(),
  ) {
    const { configuration } = definition;
    this.type = requireSourceType(configuration.type);
    const [start, end] = TEMPLATE_DELIMITER_KEYS.map((key) => String(configuration[key] ?? '') || undefined);
    for (const name of Object.keys(SETTING_ROLES[this.type])) {
      const value = configuration[name] ?? undefined;
      if (typeof value === 'object') throw badTemplateError(`its setting "${name}" must be a single value`);
      if (value !== undefined) this.settings.set(name, compileTemplateText(String(value), start, end));
    }
    this.checkNames();
    this.hasUserHost = this.withRole('server').some(([name, parts]) => this.choosesHost(name, parts));
    const hasAdminSecrets =
      [...this.settings.values()].some((parts) => reads(parts, /^environment\./)) ||
      this.withRole('secret').some(([, parts]) => parts.some(({ hasText }) => hasText));
    if (hasAdminSecrets && this.hasUserHost)
      throw badTemplateError(
        'it would send values of its environment, or a fixed password, to a host that users choose',
      );
    if (this.type === 'posix') this.folder = this.requireBaseFolder();
    else this.checkShownSettings();
    this.portable = hasAdminSecrets || this.type === 'posix' ? undefined : this.toPortable();
    const hasNames = [...this.settings.values()].some((parts) => reads(parts, /^user\.(email|username)$/));
    this.trustsNames = hasNames && (hasAdminSecrets || this.type === 'posix');
  }

  /** @throws `user-sources/invalid` */
  render(inputs: TemplateInputs): RenderedSettings {
    const scope = this.scopeOf(inputs);
    const texts: Record<string, string> = {};
    const flags = new Set<string>();
    for (const [name, parts] of this.settings) {
      const text = renderTemplateText(parts, scope);
      if (SETTING_ROLES[this.type][name] !== 'flag') texts[name] = text;
      else if (toBoolean(text)) flags.add(name);
    }
    return { texts, flags };
  }

  /** Returns a text that differs whenever the secrets would go to another address, or travel with other encryption. */
  describeServer(variables: TemplateVariables): string {
    const scope = this.scopeOf({ variables, secrets: {}, user: { username: 'user', email: 'user', id: 'user' } });
    const texts = this.withRole('server').map(([, parts]) => renderTemplateText(parts, scope));
    return JSON.stringify([this.type, texts, toBoolean(renderTemplateText(this.settings.get('tls') ?? [], scope))]);
  }

  /** Returns the folder that a user's values must not lead out of: what precedes the first of them. */
  fixedFolder(user: TemplateInputs['user']): string {
    return resolve(this.renderRootBefore(FROM_FORM, user));
  }

  private requireBaseFolder(): string {
    const folder = this.renderRootBefore(FROM_USER, { username: '', email: '', id: '' });
    if (isAbsolute(folder) && resolve(folder) !== '/') return resolve(folder);
    throw badTemplateError('its root must begin with a fixed folder, such as /data/');
  }

  private renderRootBefore(scopes: RegExp, user: TemplateInputs['user']): string {
    const parts = this.settings.get('root') ?? [];
    const at = parts.findIndex((part) => reads([part], scopes));
    const scope = this.scopeOf({ variables: {}, secrets: {}, user });
    const text = renderTemplateText(at < 0 ? parts : parts.slice(0, at), scope);
    return at < 0 ? text : text.slice(0, text.lastIndexOf('/') + 1);
  }

  private scopeOf({ variables, secrets, user }: TemplateInputs): TemplateScope {
    const scopes = { variables, secrets, user, environment: Object.fromEntries(this.environment) };
    const values = new Map<string, TemplateValue>(
      Object.entries(scopes).flatMap(([scope, given]) =>
        Object.entries(given).map(([name, value]) => [`${scope}.${name}`, value] as const),
      ),
    );
    return (name) => values.get(name);
  }

  private withRole(role: string): [string, TemplatePart[]][] {
    return [...this.settings].filter(([name]) => SETTING_ROLES[this.type][name] === role);
  }

  private checkNames(): void {
    const { variables, secrets } = this.definition;
    if (variables.some(({ name }) => name === FOLLOW_VARIABLE.name))
      throw badTemplateError(`the variable name "${FOLLOW_VARIABLE.name}" is reserved`);
    const known = new Set([
      ...variables.map(({ name }) => `variables.${name}`),
      ...secrets.map(({ name }) => `secrets.${name}`),
      ...USER_DETAILS.map((name) => `user.${name}`),
      ...Array.from(this.environment.keys(), (name) => `environment.${name}`),
    ]);
    const used = [...this.settings.values()].flat().flatMap(({ uses }) => uses);
    const unknown = used.find((name) => !known.has(name));
    if (unknown !== undefined) throw badTemplateError(`it uses "${unknown}", which it does not define`);
  }

  /** Addresses and paths appear in messages and command lines. */
  private checkShownSettings(): void {
    const shown = [...this.withRole('server'), ...this.withRole('path')];
    const name = shown.find(([, parts]) => reads(parts, /^secrets\./))?.[0];
    if (name !== undefined) throw badTemplateError(`it puts a secret into "${name}", which is not kept secret`);
  }

  /** A user's value in a URL cannot change the host once a fixed slash has ended it. */
  private choosesHost(name: string, parts: readonly TemplatePart[]): boolean {
    const at = parts.findIndex((part) => reads([part], FROM_USER));
    if (at < 0 || !name.endsWith('url')) return at >= 0;
    const scope: TemplateScope = (used) => this.environment.get(used.replace('environment.', ''));
    return !/^https?:\/\/[^/\\\s]+\//i.test(renderTemplateText(parts.slice(0, at), scope));
  }

  private toPortable(): TemplateDefinition | undefined {
    const { variables, secrets, configuration, description: _, ...names } = this.definition;
    const keys = ['type', ...TEMPLATE_DELIMITER_KEYS, ...this.settings.keys()];
    const portable = {
      ...names,
      variables: variables.map(({ help: _, ...field }) => field),
      secrets: secrets.map(({ help: _, ...field }) => field),
      configuration: Object.fromEntries(Object.entries(configuration).filter(([key]) => keys.includes(key))),
    };
    return Buffer.byteLength(JSON.stringify(portable)) > PORTABLE_BYTES_MAX ? undefined : portable;
  }
}

/** @throws `user-sources/bad-template` */
export function requireSourceType(type: unknown): UserSourceType {
  if (typeof type === 'string' && Object.hasOwn(SETTING_ROLES, type)) return type as UserSourceType;
  const supported = Object.keys(SETTING_ROLES).join(', ');
  throw badTemplateError(`users cannot add sources of the type "${String(type)}", only of ${supported}`);
}
