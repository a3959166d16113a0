/**
 * Records what the import of one account asks of its context, so that a later run can ask the same and skip the account
 * if every result is equal. No table, column or setting is listed here, so none can be forgotten.
 * See docs/design/decisions/110-importing-galaxy.md.
 */
import { createHmac } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import { deflateRawSync, inflateRawSync } from 'node:zlib';
import { isDomainError } from '../../protocol/runtime/errors.js';
import type { GalaxyImportContext, ImportUnit } from './context.js';
import type { GalaxyQuery } from './source/database.js';

/** The members that are the same in every run for a server, or that never decide whether a unit is built. */
const UNRECORDED = new Set<string>(['idOf', 'encodeId', 'decodeId', 'signal', 'now']);
/** A unit's `source`, findings and blobs say when its `build` depends on these. */
const UNRECORDED_IN_BUILD = new Set<string>(['files', 'isFinal', 'run']);
/** The queries of a page are repeated as one statement. */
const PAGE = { inputsMax: 100, charsMax: 256 * 1024 };
/** Enough for a few million datasets. A larger account is read in every run. */
const STORED_CHARS_MAX = 64 * 2 ** 20;

/** A member of the context, with its arguments if it is a function. */
type MemberUse = { path: string[]; args?: unknown[] };
type Input = GalaxyQuery | MemberUse;

/** `inputs` is a compressed list of `Input`, and `digest` covers their results. */
export type InputPage = { inputs: string; digest: string };

export class AccountInputRecorder {
  /** The context to give to everything that converts or compares the account. */
  readonly context: GalaxyImportContext;
  /** Undefined once something was used that a later run cannot check. */
  private pages: InputPage[] | undefined = [];
  private page = { inputs: [] as string[], results: [] as string[], chars: 0 };
  private storedChars = 0;
  private readonly seen = new Set<string>();
  private isBuilding = false;

  constructor(private readonly source: GalaxyImportContext) {
    const database = source.database.observe((query, digest) => this.add(JSON.stringify(query), digest));
    const recorded = this.watch(source, []);
    this.context = new Proxy(source, {
      get: (_, name: string) => {
        if (name === 'database') return database;
        const isUnrecorded = UNRECORDED.has(name) || (this.isBuilding && UNRECORDED_IN_BUILD.has(name));
        return Reflect.get(isUnrecorded ? source : recorded, name);
      },
    });
  }

  /** Passes the units on, and notes when one is being built. */
  async *follow(units: AsyncIterable<ImportUnit>): AsyncIterable<ImportUnit> {
    for await (const unit of units) {
      const build: ImportUnit['build'] = async (view, report) => {
        this.isBuilding = true;
        try {
          return await unit.build(view, report);
        } finally {
          this.isBuilding = false;
        }
      };
      yield { ...unit, build };
    }
  }

  /** Returns undefined if the next run must read the account whatever happens. */
  finish(): InputPage[] | undefined {
    this.closePage();
    return this.pages;
  }

  private watch<T extends object>(target: T, parent: string[]): T {
    const members = new Map<string, unknown>();
    return new Proxy(target, {
      get: (_, name) => {
        if (typeof name === 'symbol') {
          this.pages = undefined;
          return Reflect.get(target, name);
        }
        if (!members.has(name)) members.set(name, this.watchMember(target, name, [...parent, name]));
        return members.get(name);
      },
    });
  }

  private watchMember(owner: object, name: string, path: string[]): unknown {
    const value: unknown = Reflect.get(owner, name);
    if (typeof value === 'function')
      return (...args: unknown[]) => this.call({ path, args }, () => value.apply(owner, args));
    if (value instanceof Object && toComparableText(value) === undefined) return this.watch(value, path);
    // No later run has the same number.
    if (path[0] === 'run') this.pages = undefined;
    return this.note({ path }, value);
  }

  private call(use: MemberUse, run: () => unknown): unknown {
    const fail = (error: unknown) => {
      this.pages = undefined;
      throw error;
    };
    try {
      const result = run();
      return result instanceof Promise ? result.then((value) => this.note(use, value), fail) : this.note(use, result);
    } catch (error) {
      return fail(error);
    }
  }

  private note(use: MemberUse, value: unknown): unknown {
    if (this.pages === undefined) return value;
    const [input, result] = [JSON.stringify(use), toComparableText(value)];
    if (this.seen.has(input + result)) return value;
    this.seen.add(input + result);
    this.add(input, isDeepStrictEqual(JSON.parse(input), use) ? result : undefined);
    return value;
  }

  private add(input: string, result: string | undefined): void {
    if (result === undefined) this.pages = undefined;
    if (result === undefined || this.pages === undefined) return;
    const { page } = this;
    page.inputs.push(input);
    page.results.push(result);
    page.chars += input.length;
    if (page.inputs.length >= PAGE.inputsMax || page.chars >= PAGE.charsMax) this.closePage();
  }

  private closePage(): void {
    const { page } = this;
    this.page = { inputs: [], results: [], chars: 0 };
    this.seen.clear();
    const inputs = deflateRawSync(`[${page.inputs.join()}]`, { level: 1 }).toString('base64');
    this.pages?.push({ inputs, digest: digestResults(this.source, page.results) });
    this.storedChars += inputs.length;
    if (this.storedChars > STORED_CHARS_MAX) this.pages = undefined;
  }
}

/** Whether the context gives the recorded results. The database sends a digest for each query, and no rows. */
export async function hasSameInputs(context: GalaxyImportContext, pages: readonly InputPage[]): Promise<boolean> {
  try {
    for (const page of pages) {
      const inputs: Input[] = JSON.parse(inflateRawSync(Buffer.from(page.inputs, 'base64')).toString());
      const digests = await context.database.digest(inputs.filter((input) => 'sql' in input));
      const results: unknown[] = [];
      for (const input of inputs)
        results.push('sql' in input ? digests.shift() : toComparableText(await repeatUse(context, input)));
      if (digestResults(context, results) !== page.digest) return false;
    }
    return true;
  } catch (error) {
    // Reading the account meets the same failure, and reports it for the rows that it concerns.
    if (isDomainError(error)) return false;
    throw error;
  }
}

function repeatUse(context: GalaxyImportContext, { path, args }: MemberUse): unknown {
  let [owner, value]: unknown[] = [undefined, context];
  for (const name of path) [owner, value] = [value, Reflect.get(Object(value), name)];
  return args && typeof value === 'function' ? value.apply(owner, args) : value;
}

/** Rows and settings may contain passwords. The key, which this node does not store, prevents guessing them. */
export function digestResults({ settings }: Pick<GalaxyImportContext, 'settings'>, results: unknown[]): string {
  return createHmac('sha256', settings.idSecret).update(JSON.stringify(results)).digest('base64');
}

/** Returns undefined if the value has a function or an instance of a class, whose state no text shows. */
function toComparableText(value: unknown): string | undefined {
  let isData = true;
  const text = JSON.stringify({ value }, (_, one: unknown) => {
    if (one instanceof Map || one instanceof Set) return [...one];
    if (one instanceof Object && !Array.isArray(one) && Object.getPrototypeOf(one) !== Object.prototype) isData = false;
    return isData ? one : undefined;
  });
  return isData ? text : undefined;
}
