/** Tools that read and write as many elements as a collection can hold, and a user who runs them. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { eventually, signUpTestUser } from './stand-alone.js';

export const ELEMENTS = Number(process.env.GALAXY_TEST_ELEMENTS ?? 10_000);
/** The samples' identifiers. Each sample's file has its identifier as its only line. */
export const SAMPLES = Array.from({ length: ELEMENTS }, (_, index) => `ERR${4_000_000 + index}`);

export const toLines = (texts: readonly string[]) => texts.map((text) => `${text}\n`).join('');
export const hda = (id: string) => ({ src: 'hda', id });
export const hdca = (id: string) => ({ src: 'hdca', id });

const command = (text: string) => `<command detect_errors="exit_code"><![CDATA[${text}]]></command>`;
const loop = (header: string, body: string) => `\n#for ${header}\n${body}\n#end for\n`;
const inputs = (text: string) => `<inputs>${text}</inputs>`;
const outputs = (text: string) => `<outputs>${text}</outputs>`;
const collection = (type: string) =>
  `<param name="many" type="data_collection" collection_type="${type}" format="txt"/>`;
const cat = (paths: string) => command(`cat ${paths} > '$out'`);
const MANY = '<param name="many" type="data" multiple="true" format="txt"/>';
const OUT = outputs('<data name="out" format="txt"/>');
const LIKE = outputs('<collection name="made" structured_like="many" type_source="many" inherit_format="true"/>');
/** These use only the shell's own commands, because starting a program for each element would take most of the time. */
const write = (path: string) =>
  command(`for n in \\$(seq 4000000 ${4_000_000 + ELEMENTS - 1}); do echo ERR\\$n > ${path}; done`);
const mark = (from: string, to: string) => `read -r line < '${from}' && echo "\\$line!" > '${to}' &&`;

const TOOLS = {
  split: `${write('ERR\\$n.txt')}<inputs/>${outputs('<collection name="made" type="list"><discover_datasets pattern="__name_and_ext__"/></collection>')}`,
  scatter: `${write('ERR\\$n.txt')}<inputs/>${outputs('<data name="out" format="txt"><discover_datasets pattern="__name_and_ext__" visible="true"/></data>')}`,
  extras: `${write("'$out.files_path'/ERR\\$n")}<inputs/>${outputs('<data name="out" format="html" precreate_directory="true"/>')}`,
  read_extras: `${cat("'$one.extra_files_path'/*")}${inputs('<param name="one" type="data" format="html"/>')}${OUT}`,
  merge: `${cat(loop('$one in $many', "'$one'"))}${inputs(MANY)}${OUT}`,
  list: `${cat(loop('$key in $many.keys()', "'$many[$key]'"))}${inputs(collection('list'))}${OUT}`,
  pairs: `${cat(loop('$pair in $many', "'$pair.forward' '$pair.reverse'"))}${inputs(collection('list:paired'))}${OUT}`,
  nested: `${cat(loop('$inner in $many', loop('$one in $inner', "'$one'")))}${inputs(collection('list:list'))}${OUT}`,
  joined: `${command(`xargs cat < '$many.paths_as_file()' > '$out'`)}${inputs(MANY)}${OUT}`,
  configured: `${command(`xargs cat < '$paths' > '$out'`)}<configfiles><configfile name="paths">\${str($many).replace(',', ' ')}</configfile></configfiles>${inputs(MANY)}${OUT}`,
  repeat: `${cat(loop('$entry in $entries', "'$entry.one'"))}${inputs('<repeat name="entries" title="Entries"><param name="one" type="data" format="txt"/></repeat>')}${OUT}`,
  choose: `${command(`printf '%s\\n' ${loop('$name in $names', "'$name'")} > '$out'`)}${inputs(
    `<param name="table" type="data" format="txt"/><param name="names" type="select" multiple="true">
      <options from_dataset="table"><column name="name" index="0"/><column name="value" index="0"/></options></param>`,
  )}${OUT}`,
  // Like the wrappers of reports, it looks each name up among the earlier ones, and chains a command for each.
  report: `${command(
    `${loop(
      '$result in $results',
      `#set $seen = []${loop(
        '$one in $result.program.many',
        `#set $name = str($one.element_identifier)\n#if $name not in $seen\ntest -s '$one' && echo '$name' >> '$out' &&\n#end if\n#set $seen += [$name]`,
      )}`,
    )}true`,
  )}${inputs(
    `<repeat name="results" title="Results"><conditional name="program">
      <param name="name" type="select"><option value="a">a</option></param><when value="a">${MANY}</when></conditional></repeat>`,
  )}${OUT}`,
  each: `${command(
    `#if $fails\necho 'no such index' >&2; exit 1;\n#end if${loop('$key in $many.keys()', mark('$many[$key]', '$made[$key]'))}true`,
  )}${inputs(`${collection('list')}<param name="fails" type="boolean"/>`)}${LIKE}`,
  each_pair: `${command(
    `${loop('$key in $many.keys()', loop("$side in ['forward', 'reverse']", mark('$many[$key][$side]', '$made[$key][$side]')))}true`,
  )}${inputs(collection('list:paired'))}${LIKE}`,
  each_copy: `${command(`${loop('$key in $many.keys()', "cp '$many[$key]' '$key' && test -n \"\\$(find '$key' -perm -200)\" && cat '$key' >> '$out' &&")}true`)}${inputs(collection('list'))}${OUT}`,
  wait: `${command('sleep 900')}<inputs/>${OUT}`,
};

export function writeLongListTools(folder: string): string {
  mkdirSync(folder, { recursive: true });
  for (const [id, body] of Object.entries(TOOLS))
    writeFileSync(
      join(folder, `${id}.xml`),
      `<tool id="${id}" name="${id}" version="1" profile="22.05">${body}</tool>`,
    );
  return folder;
}

export interface FinishedJob {
  id: string;
  state: string;
  place?: string;
  copied_from_job_id?: string | null;
  outputs: Record<string, { id: string }>;
  output_collections: Record<string, { id: string }>;
}

export class LongListUser {
  private constructor(
    readonly client: SimulatedUser,
    readonly history: string,
    private readonly url: string,
  ) {}

  static async signUp(url: string, name: string): Promise<LongListUser> {
    const { visitor, history } = await signUpTestUser(url, name);
    return new LongListUser(visitor, history, url);
  }

  send<T>(path: string, json: object, method = 'POST'): Promise<T> {
    return this.client.api<T>(path, { method, json, headers: { origin: this.url } });
  }

  async submit(tool: string, inputs: object, more: object = {}): Promise<string> {
    const request = { history_id: this.history, tool_id: tool, inputs, ...more };
    return (await this.send<{ jobs: { id: string }[] }>('/api/tools', request)).jobs[0]?.id ?? '';
  }

  /** The list of jobs has no parameters, so polling it costs little. */
  async stateOf(id: string): Promise<string> {
    const jobs = await this.client.api<{ id: string; state: string }[]>('/api/jobs?order_by=create_time&limit=50');
    return jobs.find((job) => job.id === id)?.state ?? '';
  }

  /** @throws If the job ends in another state, with its messages */
  async finish(id: string, state = 'ok'): Promise<FinishedJob> {
    await eventually(`job ${id} has ended`, async () => ['ok', 'error', 'paused'].includes(await this.stateOf(id)));
    const job = await this.client.api<FinishedJob & { stderr: string; job_messages: unknown }>(
      `/api/jobs/${id}?full=true`,
    );
    if (job.state === state) return job;
    throw new Error(`The job is ${job.state}: ${JSON.stringify([job.job_messages, job.stderr]).slice(0, 2000)}`);
  }

  async run(tool: string, inputs: object, more: object = {}): Promise<FinishedJob> {
    return this.finish(await this.submit(tool, inputs, more));
  }

  async read(dataset: string | undefined): Promise<string> {
    return (await this.client.fetch(`/api/datasets/${dataset}/display?to_ext=data`)).body.toString();
  }

  /** Runs a tool, and returns the text of its output `out`. */
  async runAndRead(tool: string, inputs: object): Promise<string> {
    return this.read((await this.run(tool, inputs)).outputs.out?.id);
  }

  /** Returns the id of the job's first output collection. */
  collectionOf({ output_collections: made }: FinishedJob): string {
    return Object.values(made)[0]?.id ?? '';
  }
}
