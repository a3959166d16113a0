/** Reads and writes the mapping file, in which the administrator decides about users whose names conflict. Pure. */
import { isMap, isScalar, parseDocument } from 'yaml';
import { z } from 'zod';
import { describeError } from '../../../protocol/runtime/errors.js';
import { checkEmail, checkUsername } from '../../accounts/account-rules.js';
import { rejectMappingProblems } from './errors.js';

export const USER_NAME_FIELDS = ['email', 'username'] as const;
export type UserNameField = (typeof USER_NAME_FIELDS)[number];

const decisionSchema = z.strictObject({
  skip: z.boolean().optional(),
  email: z.string().optional(),
  username: z.string().optional(),
  /** The address or public name of the existing account. */
  merge: z.string().min(1).max(255).optional(),
  /** States that the administrator has checked that a merge joins two accounts of one person. */
  verified: z.boolean().optional(),
});
export type UserDecision = z.output<typeof decisionSchema>;

/** Decisions by the number of the `galaxy_user` row. */
export type UserMapping = ReadonlyMap<number, UserDecision>;

export interface UserConflict {
  row: number;
  /** The address and public name on the old server. */
  email: string;
  username: string;
  /** Whether the old server let the user type any address. */
  isUnproven: boolean;
  /** Whether another user of the old server has the address, in any case. The two cannot be merged. */
  isAddressRepeated?: boolean;
  /** Why each field cannot be used, as the end of a sentence. */
  reasons: { [F in UserNameField]?: string };
}

const HEADER = `# Each entry has the number of a user on the old server. Give it one of these decisions:
#   email: ADDRESS, username: NAME   import the user under another address, public name, or both
#   merge: ADDRESS                   add the user's data and API key to this existing account of the same person
#   verified: true                   with merge: you have checked that it is the same person
#   skip: true                       leave the user and their data out
# A decision cannot be changed once the user is imported.
`;

/**
 * Parses a mapping file. An entry without a decision is left out.
 * @throws `import/bad-mapping`
 */
export function readUserMapping(text: string): UserMapping {
  // The library's search for duplicate keys is quadratic.
  const document = parseDocument(text, { uniqueKeys: false });
  rejectMappingProblems(document.errors.slice(0, 1).map(({ message }) => message.split(':\n')[0] ?? message));
  const users = document.get('users');
  const isWellFormed = isMap(document.contents) && document.contents.items.length === 1 && document.has('users');
  if (!isWellFormed || !(isMap(users) || (users ?? null) === null))
    rejectMappingProblems(['it must contain only `users`, with an entry for each user number']);
  const mapping = new Map<number, UserDecision>();
  const seen = new Set<number>();
  const problems: string[] = [];
  for (const { key, value } of isMap(users) ? users.items : []) {
    const name = String(isScalar(key) ? key.value : key);
    try {
      if (!/^[1-9]\d{0,14}$/.test(name)) throw new Error('this is not the number of a user');
      if (seen.has(Number(name))) throw new Error('there are two entries');
      seen.add(Number(name));
      const decision = readDecision(value);
      if (Object.keys(decision).length > 0) mapping.set(Number(name), decision);
    } catch (error) {
      problems.push(`user ${name}: ${describeError(error)}`);
    }
  }
  rejectMappingProblems(problems);
  return mapping;
}

function readDecision(node: unknown): UserDecision {
  if (node === null || (isScalar(node) && node.value === null)) return {};
  const { data, error } = decisionSchema.safeParse(isMap(node) ? node.toJSON() : undefined);
  const [key] = error?.issues[0]?.path ?? [];
  if (isMap(node) && typeof key === 'string') throw new Error(describeBadValue(key, node.get(key, true)));
  if (data === undefined || !isMap(node))
    throw new Error(
      'an entry may only have `skip` or `verified` (true or false), and `email`, `username` or `merge` (text)',
    );
  if (node.items.length > Object.keys(data).length) throw new Error('a key appears twice');
  const kinds = [data.skip === true, data.merge !== undefined, (data.email ?? data.username) !== undefined];
  if (kinds.filter(Boolean).length > 1) throw new Error('choose only one of `skip`, `merge` and new names');
  if (data.verified !== undefined && data.merge === undefined) throw new Error('`verified` needs `merge`');
  if (data.email !== undefined) data.email = checkEmail(data.email);
  if (data.username !== undefined) data.username = checkUsername(data.username);
  return data;
}

/** Names the value as it was typed, because YAML reads `yes` as text and `1957` as a number. */
function describeBadValue(key: string, node: unknown): string {
  const typed = isScalar(node) ? (node.source ?? '').slice(0, 100) : undefined;
  const value = typed === undefined ? 'not a single value' : typed === '' ? 'empty' : quote(typed);
  const isFlag = key === 'skip' || key === 'verified';
  return `\`${key}\` is ${value}, but must be ${isFlag ? 'true or false, without quotes' : 'an address or name in quotes'}`;
}

/** Returns a mapping file with the decisions so far, and an entry to complete for each remaining conflict. */
export function formatUserMapping(plan: { conflicts: readonly UserConflict[]; decisions: UserMapping }): string {
  const conflicts = new Map(plan.conflicts.map((conflict) => [conflict.row, conflict]));
  const rows = [...new Set([...conflicts.keys(), ...plan.decisions.keys()])].sort((a, b) => a - b);
  const entries = rows.map((row) => formatEntry(row, plan.decisions.get(row) ?? {}, conflicts.get(row)));
  return `${HEADER}users:\n${entries.join('')}`;
}

function formatEntry(row: number, decision: UserDecision, conflict: UserConflict | undefined): string {
  const lines = Object.entries(decision).map(([key, value]) => `${key}: ${quote(value)}`);
  if (conflict !== undefined) {
    const { email, username, reasons } = conflict;
    lines.unshift(`# ${quote(email)}, ${quote(username)}: ${describeUserConflict(conflict)}`);
    // Another public name is safe to suggest. Who an address belongs to is for the administrator to find out.
    if (reasons.username !== undefined && decision.username === undefined) {
      const base = (username || (email.split('@')[0] ?? '')).toLowerCase().replace(/[^a-z0-9._-]+/g, '-');
      const suggestion = `username: ${quote(`${base.slice(0, 200) || 'user'}-${row}`)}`;
      lines.push(reasons.email === undefined ? suggestion : `# ${suggestion}`);
    }
    if (reasons.email !== undefined) lines.push(...suggestAddressDecisions(conflict), '# skip: true');
  }
  return `  ${row}:\n${lines.map((line) => `    ${line}\n`).join('')}`;
}

function suggestAddressDecisions({ row, email, isUnproven, isAddressRepeated }: UserConflict): string[] {
  if (isAddressRepeated) {
    return [
      '# Two users of the old server stay two accounts. With the address below, which most mail servers deliver to the',
      '# same mailbox, this one keeps its data, password and key, and signs in with its public name.',
      `# email: ${quote(email.trim().replace(/@(?=[^@]*$)/, `+${row}@`))}`,
    ];
  }
  const warning = '# Anybody could have typed this address on the old server, so a merge also needs `verified: true`.';
  return [...(isUnproven ? [warning] : []), '# email: ""', `# merge: ${quote(email)}`];
}

export function describeUserConflict({ reasons: { email, username } }: Pick<UserConflict, 'reasons'>): string {
  return [email && `the address ${email}`, username && `the public name ${username}`].filter(Boolean).join('; ');
}

/** Quotes users' text so that it can neither end a comment nor disguise a line. */
function quote(value: unknown): string {
  const escaped = (unit: string) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`;
  return JSON.stringify(value).replace(/[\u007f-\u009f\u200b-\u200f\u2028-\u202e\u2066-\u2069\ufeff]/g, escaped);
}
