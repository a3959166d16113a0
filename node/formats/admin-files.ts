/**
 * Reads the administrator's configuration files, and records their paths. Such files contain passwords, so every
 * recorded path is hidden from jobs. Data tables, certificates and scripts that jobs need are not read here.
 */
import { readFile, stat } from 'node:fs/promises';
import { resolve } from 'node:path';
import { LineCounter, parseDocument } from 'yaml';
import type { ApplyConfigOptionChange } from '../../protocol/runtime/config/live-options.js';
import { detectEncodingAndDecode } from '../../protocol/runtime/text/text-file.js';

export const ADMIN_FILE_BYTES_MAX = 16 * 2 ** 20;
/** Real files use hundreds of aliases. The limit prevents exponential expansion. */
const ALIASES_MAX = 10_000;

const SCALAR_OPTIONS = {
  /** A password such as 007 keeps its form. */
  text: { schema: 'failsafe', customTags: ['null' as const] },
  json: {},
  /** Integers are bigints, because Python prints 4 and 4.0 differently. */
  python: { intAsBigInt: true },
};

/** Its methods throw a plain `Error` whose message can follow "The file cannot be used:". */
export class AdminFiles {
  private readonly recorded = new Set<string>();

  /** Every file since the start. One that has left the configuration still contains its secrets. */
  get paths(): string[] {
    return [...this.recorded];
  }

  /** Records a secret file that a library or another program reads. */
  record(file: string): void {
    this.recorded.add(resolve(file));
  }

  async readBytes(file: string, bytesMax = ADMIN_FILE_BYTES_MAX): Promise<Buffer> {
    const stats = await stat(file).catch(rejectUnreadable);
    // Reading a pipe could block forever.
    if (!stats.isFile()) throw new Error('it is not a regular file');
    this.record(file);
    if (stats.size > bytesMax) throw new Error(`it is larger than ${bytesMax / 2 ** 20} MiB`);
    return readFile(file).catch(rejectUnreadable);
  }

  async readText(file: string, bytesMax = ADMIN_FILE_BYTES_MAX): Promise<string> {
    const decoded = detectEncodingAndDecode(await this.readBytes(file, bytesMax));
    if (decoded === undefined) throw new Error('it is not text in UTF-8, UTF-16 or Windows-1252');
    return decoded.text;
  }

  /**
   * Prepares a change of the configuration. Its files are recorded only when it takes effect, so that a mistyped path
   * in a rejected change hides nothing from jobs.
   */
  async prepareChange(
    prepare: (adminFiles: AdminFiles) => Promise<ApplyConfigOptionChange>,
  ): Promise<ApplyConfigOptionChange> {
    const pending = new AdminFiles();
    const apply = await prepare(pending);
    return () => {
      for (const path of pending.paths) this.record(path);
      return apply();
    };
  }
}

function rejectUnreadable(cause: NodeJS.ErrnoException): never {
  throw new Error(cause.code === 'ENOENT' ? 'there is no such file' : `it cannot be opened (${cause.code})`, { cause });
}

/** Parses YAML with merge keys and repeated keys, both of which Galaxy accepts. `refuse` builds the error to throw. */
export function parseAdminYaml(text: string, scalars: keyof typeof SCALAR_OPTIONS, refuse: (reason: string) => Error) {
  const lineCounter = new LineCounter();
  const document = parseDocument(text, {
    ...SCALAR_OPTIONS[scalars],
    merge: true,
    uniqueKeys: false,
    lineCounter,
    logLevel: 'error',
  });
  // Version 0.4.0 read the first document of file_sources_conf.yml, and rejected other files that had several.
  const second = scalars === 'text' ? document.errors.find(({ code }) => code === 'MULTIPLE_DOCS') : undefined;
  // An unquoted password that begins with "!" is an unknown tag, of which the library only warns.
  const error = [...document.errors, ...(scalars === 'text' ? document.warnings : [])].find((one) => one !== second);
  // The library's messages quote the text, which may be a password.
  if (error) throw refuse(`line ${error.linePos?.[0].line} is not valid YAML (${error.code})`);
  try {
    const parsed: unknown = document.toJS({ maxAliasCount: ALIASES_MAX });
    // The copy fails on an alias inside its own anchor, which would give an endless value.
    const data: unknown = scalars === 'python' ? parsed : JSON.parse(JSON.stringify(parsed));
    return {
      data,
      root: document.contents,
      secondDocumentLine: second?.linePos?.[0].line,
      getLine: (offset: number) => lineCounter.linePos(offset).line,
    };
  } catch {
    throw refuse('it has an alias without an anchor, or too many aliases');
  }
}
