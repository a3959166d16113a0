/** Runs Python's Cheetah (Debian's python3-cheetah) in one long-lived process, as the baseline for our renderer. */
import { spawn, spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { PyDict, PyFloat, PyTuple, type PyValue, TemplateHostObject } from '../../../node/toolbox/cheetah/values.js';
import { packageRoot } from '../../../protocol/runtime/package.js';
import { BenchProcess } from '../transfer/programs.js';

const PYTHON = '/usr/bin/python3';
/** Path of the Python script. It is in the source tree, because the build does not copy it. */
const SCRIPT = join(packageRoot(), 'test', 'bench', 'tools', 'cheetah.py');

export interface CheetahTemplate {
  source: string;
  names: Record<string, unknown>;
}

export interface CheetahRenderResult {
  seconds: number;
  /** Rendered text of each template, or null if rendering failed. */
  outputs: (string | null)[];
}

export function isCheetahInstalled(): boolean {
  return spawnSync(PYTHON, ['-c', 'import Cheetah.Template'], { stdio: 'ignore' }).status === 0;
}

export class PythonCheetahProcess {
  private readonly program: BenchProcess;
  private readonly waiting: { resolve(result: CheetahRenderResult): void; reject(error: Error): void }[] = [];

  constructor() {
    const child = spawn(PYTHON, [SCRIPT], { stdio: ['pipe', 'pipe', 'pipe'] });
    this.program = new BenchProcess('Cheetah', child);
    createInterface({ input: child.stdout }).on('line', (line) => {
      this.waiting.shift()?.resolve(JSON.parse(line) as CheetahRenderResult);
    });
    void this.program.exited.then(() => {
      for (const { reject } of this.waiting.splice(0)) reject(this.program.failure('ended'));
    });
  }

  render(templates: readonly CheetahTemplate[], passes: number, compile: boolean): Promise<CheetahRenderResult> {
    return new Promise((resolve, reject) => {
      this.waiting.push({ resolve, reject });
      this.program.child.stdin?.write(`${JSON.stringify({ templates, passes, compile })}\n`);
    });
  }

  stop(): Promise<void> {
    return this.program.stop();
  }
}

/** The dataset and parameter attributes that templates use. Only these are sent to Python. */
const ATTRIBUTES = [
  ...['ext', 'extension', 'name', 'element_identifier', 'file_name', 'files_path', 'extra_files_path', 'metadata'],
  ...['fields', 'value', 'is_collection', 'collection_type', 'forward', 'reverse', 'id', 'version'],
  ...['dbkey', 'path', 'columns', 'column_names', 'column_types', 'data_lines', 'sequences', 'bam_index', 'hid'],
];
const DEPTH_MAX = 6;

/** Serialises a template's variables for Python. `words` are the datatype names that the template might test for. */
export function serializeTemplateVariables(
  names: ReadonlyMap<string, PyValue>,
  words: readonly string[],
): Record<string, unknown> {
  return Object.fromEntries([...names].map(([name, value]) => [name, serializeValue(value, words, 0)]));
}

function serializeValue(value: PyValue, words: readonly string[], depth: number): unknown {
  if (value === null || typeof value === 'boolean' || typeof value === 'number' || typeof value === 'string')
    return value;
  if (value instanceof PyFloat) return value.value;
  if (value instanceof PyTuple) return { list: value.items.map((one) => serializeValue(one, words, depth + 1)) };
  if (Array.isArray(value)) return { list: value.map((one) => serializeValue(one, words, depth + 1)) };
  if (value instanceof PyDict) {
    const pairs = value
      .items()
      .map(({ items: [key, held] }) => [String(key), serializeValue(held ?? null, words, depth + 1)]);
    return { dict: Object.fromEntries(pairs) as Record<string, unknown> };
  }
  if (!(value instanceof TemplateHostObject) || depth > DEPTH_MAX) return null;
  const attributes: Record<string, unknown> = {};
  for (const name of ATTRIBUTES) {
    const held = depth < 3 ? value.attribute(name) : undefined;
    if (held !== undefined) attributes[name] = serializeValue(held, words, depth + 1);
  }
  const plain = value.plain();
  return {
    thing: {
      text: value.text(),
      truth: value.truth(),
      plain: typeof plain === 'object' ? null : plain,
      items: value.iterate()?.map((one) => serializeValue(one, words, depth + 1)) ?? null,
      types: typesOf(value, words),
      attributes,
    },
  };
}

function typesOf(value: TemplateHostObject, words: readonly string[]): string[] {
  const isOfType = value.attribute('is_of_type');
  if (isOfType === undefined || isOfType === null || typeof isOfType !== 'object' || !('call' in isOfType)) return [];
  const meter = undefined as never;
  return words.filter((word) => isOfType.call({ positional: [word], named: new Map() }, meter) === true);
}
