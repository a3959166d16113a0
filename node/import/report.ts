/**
 * Writes the report of a run, as JSON and as text. Its lines are collected on disk, so memory does not grow with them.
 * Each line about a user is a line of both files and contains the account's id, which is how erasure finds it.
 */
import type { Dirent } from 'node:fs';
import { type FileHandle, mkdir, open, readdir, rename, rm, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { fsyncPath } from '../../protocol/runtime/folders.js';
import { withoutControlCharacters } from '../../protocol/runtime/text/text.js';
import type { AccountComparison } from './compare.js';
import type { ImportFinding } from './context.js';
import { FORECAST_RULES } from './first-day/rules.js';
import { needsConsent } from './rules.js';

export type ImportReportLine =
  | { type: 'user'; account: string; row: number; email: string; amounts: AccountComparison; isDryRun: boolean }
  | { type: 'added'; account?: undefined; table: string; row: number; detail: string | undefined }
  | ({
      type: 'finding';
      account?: string | undefined;
      email?: string | undefined;
      needsConsent?: true;
    } & ImportFinding);

type FindingLine = Extract<ImportReportLine, { type: 'finding' }>;

const BUFFER_CHARS = 64 * 1024;
const MODE = 0o600;
const SERVER_FOLDER = /^[0-9a-f]{16}$/;
const REPORT_FILE = /^((report|dry-run|missed|missed-dry-run)\.(txt|json)|conflicts\.yml)(\.tmp)?$/;
/** A large server has millions of these. All are counted, but of those that need no consent only the first are listed. */
const BULK_RULES = new Set(['history-without-owner', 'item-without-history', 'job-internal']);
const BULK_LINES_MAX = 1000;
const EXAMPLES_MAX = 10;

export class ImportReportWriter {
  /** The number of findings by rule. */
  readonly counts: Record<string, number> = {};
  /** The number of findings whose cause may pass, by rule. */
  readonly temporary: Record<string, number> = {};
  /** The number of findings that keep the import from matching, by kind. */
  readonly differences: Record<string, number> = {};
  /** The number of findings that leave out something readable for good, by rule. */
  readonly omissions: Record<string, number> = {};
  /** The first omissions of each rule, and the first findings of the first day, for the terminal. They name users. */
  readonly examples: Record<string, string[]> = {};
  private buffer = '';

  private constructor(
    private readonly folder: string,
    private readonly spool: FileHandle,
    private readonly addresses: ReadonlyMap<string, string>,
  ) {}

  static async open(
    folder: string,
    users: Iterable<{ account: string; email: string }> = [],
  ): Promise<ImportReportWriter> {
    await mkdir(folder, { recursive: true, mode: 0o700 });
    const path = join(folder, 'lines.tmp');
    const spool = await open(path, 'w+', MODE);
    // Without a name, the file disappears with the process.
    await rm(path);
    return new ImportReportWriter(folder, spool, new Map(Array.from(users, ({ account, email }) => [account, email])));
  }

  /** Call `flush` regularly. */
  add(given: ImportReportLine): void {
    const line = given.type === 'finding' ? this.count(given) : given;
    if (line) this.buffer += `${JSON.stringify(line)}\n`;
  }

  /** Returns the line to write, if the finding is listed. */
  private count(finding: FindingLine): FindingLine | undefined {
    const { rule, kind = rule, isTemporary, isHarmless } = finding;
    const increase = (counts: Record<string, number>, key: string) => {
      counts[key] = (counts[key] ?? 0) + 1;
    };
    increase(this.counts, rule);
    if (isTemporary) increase(this.temporary, rule);
    if (isTemporary || kind === 'entry-invalid') increase(this.differences, kind);
    else if (needsConsent(rule) && !isHarmless) {
      increase(this.omissions, rule);
      return { ...this.addExample(finding), needsConsent: true };
    }
    if (BULK_RULES.has(rule) && (this.counts[rule] ?? 0) - (this.omissions[rule] ?? 0) > BULK_LINES_MAX)
      return undefined;
    return FORECAST_RULES.has(rule) ? this.addExample(finding) : finding;
  }

  /** Returns the finding with the address of the user whom the administrator may want to tell. */
  private addExample(finding: FindingLine): FindingLine {
    const line = { ...finding, email: this.addresses.get(finding.account ?? '') };
    const examples = this.examples[line.rule] ?? [];
    if (examples.length < EXAMPLES_MAX) this.examples[line.rule] = [...examples, describeFinding(line)];
    return line;
  }

  async flush(charsMin = BUFFER_CHARS): Promise<void> {
    const text = this.buffer;
    if (text.length < charsMin) return;
    this.buffer = '';
    await this.spool.appendFile(text);
  }

  /** Writes `NAME.json` and `NAME.txt`, without the lines about accounts that were erased in the meantime. */
  async write(name: string, summary: object, text: readonly string[], isErased: (account: string) => boolean) {
    await this.flush(0);
    const { spool } = this;
    async function* render(head: string, format: (line: ImportReportLine, json: string) => string, tail: string) {
      yield head;
      for await (const json of spool.readLines({ start: 0, autoClose: false })) {
        const line = JSON.parse(json) as ImportReportLine;
        if (line.account === undefined || !isErased(line.account)) yield format(line, json);
      }
      yield tail;
    }
    // Every line ends with a comma, so that any can be removed.
    const head = `{"summary":${JSON.stringify(summary)},"lines":[\n`;
    await replaceFile(
      join(this.folder, `${name}.json`),
      render(head, (_, json) => `${json},\n`, '{"type":"end"}]}\n'),
    );
    await replaceFile(
      join(this.folder, `${name}.txt`),
      render(`${text.join('\n')}\n\n`, (line) => `${formatLine(line)}\n`, ''),
    );
  }

  close(): Promise<void> {
    return this.spool.close();
  }
}

function describeFinding({
  table,
  row,
  email,
  detail,
}: Pick<FindingLine, 'table' | 'row' | 'email'> & { detail?: string | undefined }): string {
  return `${table}${row ? ` ${row}` : ''}${email ? ` (${email})` : ''}${detail ? `: ${detail}` : ''}`;
}

function formatLine(line: ImportReportLine): string {
  const account = line.account ?? '-';
  if (line.type === 'finding') {
    const remark = line.needsConsent ? 'needs consent' : line.kind;
    return withoutControlCharacters(
      `${account}   ${line.rule}${remark ? ` (${remark})` : ''}: ${describeFinding(line)}`,
    );
  }
  if (line.type === 'added') return withoutControlCharacters(`${account}   added: ${describeFinding(line)}`);
  const amounts = Object.entries(line.amounts).map(([name, { old, here }]) =>
    here === old || line.isDryRun ? `${name} ${old}` : `${name} ${here} of ${old}`,
  );
  return withoutControlCharacters(`${account} user ${line.row} (${line.email}): ${amounts.join(', ') || 'no data'}`);
}

/** Removes the lines that contain any of the texts from all reports. Other files in the folder are left alone. */
export async function removeFromReports(folder: string, texts: readonly string[]): Promise<void> {
  const wanted = texts.map((text) => text.toLowerCase());
  const isWanted = (line: string) => {
    const lower = line.toLowerCase();
    return wanted.some((text) => lower.includes(text));
  };
  for (const server of await listFolder(folder)) {
    if (!server.isDirectory() || !SERVER_FOLDER.test(server.name)) continue;
    for (const file of await listFolder(join(folder, server.name))) {
      if (!file.isFile() || !REPORT_FILE.test(file.name)) continue;
      const path = join(folder, server.name, file.name);
      if (path.endsWith('.tmp')) await rm(path, { force: true });
      else if (await hasLine(path, isWanted)) await replaceFile(path, readLinesWithout(path, isWanted));
    }
  }
}

/** The node can list every folder that it has written reports to. */
function listFolder(folder: string): Promise<Dirent[]> {
  return readdir(folder, { withFileTypes: true }).catch((error: NodeJS.ErrnoException) =>
    /^(ENOENT|ENOTDIR|EACCES)$/.test(String(error.code)) ? [] : Promise.reject(error),
  );
}

async function hasLine(path: string, isWanted: (line: string) => boolean): Promise<boolean> {
  const file = await open(path);
  try {
    for await (const line of file.readLines()) if (isWanted(line)) return true;
    return false;
  } finally {
    await file.close();
  }
}

async function* readLinesWithout(path: string, isWanted: (line: string) => boolean): AsyncIterable<string> {
  for await (const line of (await open(path)).readLines()) if (!isWanted(line)) yield `${line}\n`;
}

export async function replaceFile(path: string, content: AsyncIterable<string> | string): Promise<void> {
  await writeFile(`${path}.tmp`, typeof content === 'string' ? content : joinChunks(content), { mode: MODE });
  await fsyncPath(`${path}.tmp`);
  await rename(`${path}.tmp`, path);
  await fsyncPath(dirname(path));
}

async function* joinChunks(chunks: AsyncIterable<string>): AsyncIterable<string> {
  let joined = '';
  for await (const chunk of chunks) {
    joined += chunk;
    if (joined.length < BUFFER_CHARS) continue;
    yield joined;
    joined = '';
  }
  yield joined;
}
