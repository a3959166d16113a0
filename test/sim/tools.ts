/**
 * The tools of simulated nodes. Their wrappers are real, and the executor interprets the rendered command. An output
 * names the version, the genome and the input that produced it, so a check can tell a wrong result from a right one.
 */
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { randomHex } from '../../protocol/runtime/random.js';
import type { SimRandom } from './random.js';

/** Definition of a simulated tool. Like `cat1`, it reads the dataset `input1` and writes `out_file1`. */
export interface SimTool {
  id: string;
  /** Tool version. Defaults to 1.0. */
  version?: string;
  /** Whether the tool has the parameter `ref`, which selects a row of the data table `all_fasta`. */
  readsGenome?: boolean;
  /** Whether each run produces different output. */
  varies?: boolean;
}

/** The content of an output, as one line of JSON. */
export interface SimToolOutput {
  tool: string;
  version: string;
  /** SHA-256 digest of the input's content. */
  input: string;
  /** The content of the genome. It is empty if the command had no path, which many real tools also accept. */
  genome?: string;
  /** A random value, present if the tool's output varies between runs. */
  run?: string;
}

const COMMAND = /echo simulated (\S+) (\S+) (varies|constant) '([^']*)'(?: '([^']*)')?/;
/** Matches the paths of input blobs in the command of a tool that is not a `SimTool`. */
const BLOB = /\/[^\s'"]*\/blobs(-\w+)?\/\w+\/\w+/g;

export function buildSimToolWrapper({ id, version = '1.0', readsGenome, varies }: SimTool): string {
  const files = readsGenome ? "'$input1' '$ref.fields.path'" : "'$input1'";
  return `<tool id="${id}" name="${id}" version="${version}" profile="21.05">
  <command><![CDATA[echo simulated ${id} ${version} ${varies ? 'varies' : 'constant'} ${files} > '$out_file1']]></command>
  <inputs>
    <param name="input1" type="data" format="data"/>
    ${readsGenome ? '<param name="ref" type="select"><options from_data_table="all_fasta"/></param>' : ''}
  </inputs>
  <outputs><data name="out_file1" format="txt"/></outputs>
</tool>
`;
}

/** The id of the simulated tool that a command runs. */
export function parseSimToolId(script: string): string | undefined {
  return COMMAND.exec(script)?.[1];
}

/**
 * The output of a command. A tool that is not a `SimTool` writes the digest of its inputs. Throws if a file is missing.
 */
export function runSimToolCommand(script: string, chance: SimRandom): string {
  const [, tool, version = '', kind, input = '', genome] = COMMAND.exec(script) ?? [];
  if (tool === undefined) return hashToolInputs((script.match(BLOB) ?? []).map((file) => readFileSync(file)));
  const output: SimToolOutput = { tool, version, input: hashToolInputs([readFileSync(input)]) };
  if (genome !== undefined) output.genome = genome && readFileSync(genome, 'utf8');
  if (kind === 'varies') output.run = randomHex(chance, 8);
  return `${JSON.stringify(output)}\n`;
}

export function parseSimToolOutput(text: string): SimToolOutput {
  return JSON.parse(text) as SimToolOutput;
}

export function hashToolInputs(inputs: readonly (string | Uint8Array)[]): string {
  const digest = createHash('sha256');
  for (const input of inputs) digest.update(input);
  return `${digest.digest('hex')}\n`;
}
