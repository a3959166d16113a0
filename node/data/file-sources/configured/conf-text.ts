/**
 * Reads the placeholders in the values of file_sources_conf.yml. Galaxy runs them as Cheetah templates, which can do
 * anything, so only lookups of a fixed list are accepted here. Pure.
 */
import type { SourceUserNames } from './name-registry.js';

export type ConfTextPart =
  string | { user: keyof SourceUserNames } | { preference: string } | { variable: string; value: string };

export interface ConfTextScope {
  environment: Readonly<Record<string, string | undefined>>;
  /** The value of `${user.ftp_dir}`, if the node has folders for its users. */
  userFolder: readonly ConfTextPart[] | undefined;
}

/** A reason why an entry is left out. Its message never quotes a value, which may be a password. */
export class ConfEntryError extends Error {
  constructor(
    message: string,
    /** `note` if the entry is valid in Galaxy, and only unsupported. */
    readonly level: 'error' | 'note' = 'error',
  ) {
    super(message);
  }
}

const PLACEHOLDER = /\\\$|\$\{([^}]*)\}|\$([{([]|[A-Za-z_]\w*(?:\.[A-Za-z_]\w*|\[[^\]]*\]|\([^)]*\))*)/g;
/** A lookup by `['KEY']`, `.get('KEY', 'DEFAULT')`, `.read_secret('KEY')` or `.KEY`. */
const LOOKUP =
  /^(environ|user\.preferences|user\.user_vault)(?:(?:\[|\.(?:get|read_secret)\()\s*['"]([^'"]*)['"]\s*(?:,\s*['"]([^'"]*)['"]\s*)?[\])]|\.(\w+))$/;

/** @throws `ConfEntryError` */
export function parseConfText(key: string, text: string, scope: ConfTextScope): ConfTextPart[] {
  if (text.includes('$') && /^\s*#[a-z]/m.test(text)) throw createUnknownPlaceholderError(key);
  const parts: ConfTextPart[] = [];
  let end = 0;
  for (const { 0: whole, 1: braced, 2: bare, index } of text.matchAll(PLACEHOLDER)) {
    const expression = (braced ?? bare)?.trim();
    parts.push(text.slice(end, index), ...(expression === undefined ? ['$'] : parseLookup(key, expression, scope)));
    end = index + whole.length;
  }
  return [...parts, text.slice(end)].filter((part) => part !== '');
}

function parseLookup(key: string, expression: string, scope: ConfTextScope): readonly ConfTextPart[] {
  const [, user] = /^user\.(email|username|id)$/.exec(expression) ?? [];
  if (user !== undefined) return [{ user: user as keyof SourceUserNames }];
  if (expression === 'user.ftp_dir') {
    if (scope.userFolder) return scope.userFolder;
    throw new ConfEntryError("It needs the option uploads.userFolder, which replaces Galaxy's ftp_upload_dir.", 'note');
  }
  const [, table, quoted, fallback, dotted] = LOOKUP.exec(expression) ?? [];
  const variable = quoted ?? dotted ?? '';
  if (table === 'environ') {
    const value = Object.hasOwn(scope.environment, variable) ? scope.environment[variable] : fallback;
    if (value !== undefined) return [{ variable, value }];
    throw new ConfEntryError(`"${key}" uses the environment variable ${variable}, which is not set.`);
  }
  if (table !== undefined) return [{ preference: variable }];
  if (/^config\.\w+$/.test(expression))
    throw new ConfEntryError(`"${key}" uses a setting of galaxy.yml. Write its value instead.`, 'note');
  throw createUnknownPlaceholderError(key);
}

function createUnknownPlaceholderError(key: string): ConfEntryError {
  return new ConfEntryError(
    `"${key}" has a placeholder that a node cannot evaluate. For a plain dollar sign, write \\$ or set disable_templating.`,
  );
}

export function renderConfText(parts: readonly ConfTextPart[], names: Partial<SourceUserNames>): string {
  const render = (part: ConfTextPart) => {
    if (typeof part === 'string') return part;
    if ('variable' in part) return part.value;
    const name = 'user' in part ? names[part.user] : undefined;
    if (name === undefined) throw new Error('a placeholder of a file source has no value');
    return name;
  };
  return parts.map(render).join('');
}

export function listUserFields(parts: readonly ConfTextPart[]): (keyof SourceUserNames)[] {
  return parts.flatMap((part) => (typeof part === 'object' && 'user' in part ? part.user : []));
}

/** Returns the text before the first of a user's names, or undefined if there is no such name. */
export function getFixedStart(parts: readonly ConfTextPart[]): string | undefined {
  const at = parts.findIndex((part) => listUserFields([part]).length > 0);
  return at < 0 ? undefined : renderConfText(parts.slice(0, at), {});
}
