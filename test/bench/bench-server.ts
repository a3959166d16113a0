/** Times everyday work on any Galaxy server, as a client with an ordinary user's API key sees it. */
import { z } from 'zod';
import { systemClock } from '../../protocol/runtime/clock.js';
import { alignTableCells, type BenchResultRow, BenchResults } from './rows.js';
import { BenchAccount } from './server/account.js';
import { SERVER_BENCH_TOOL, SERVER_CASES, type ServerBenchSizes, type ServerCaseContext } from './server/cases.js';
import { GalaxyClient, type GalaxyClientOptions, GalaxyStatusError } from './server/client.js';

export type ServerCaseName = keyof typeof SERVER_CASES;
export const SERVER_CASE_NAMES = Object.keys(SERVER_CASES) as ServerCaseName[];

export interface ServerBenchOptions extends GalaxyClientOptions, ServerBenchSizes {
  runs: number;
  only?: ServerCaseName[] | undefined;
  signal: AbortSignal;
  say(line: string): void;
}

/** A case that fails adds to `faults`, and has no rows. */
export async function benchServer(options: ServerBenchOptions) {
  const { runs, only = SERVER_CASE_NAMES, signal, say, jobs, steps, mb, items } = options;
  const client = new GalaxyClient(options);
  say(`Checking ${client.base}.`);
  const { version, toolVersion } = await checkServer(client, only);
  const account = new BenchAccount(client, `Benchmark ${new Date(systemClock.now()).toISOString()}`);
  say(`Creating temporary histories named "${account.label}".`);
  const results = new BenchResults();
  const working = new Set<string>(only);
  const faults: string[] = [];
  const addFault = (text: string) => {
    faults.push(text);
    say(text);
  };
  for (let run = 1; run <= runs; run++) {
    for (const name of SERVER_CASE_NAMES.filter((one) => working.has(one))) {
      say(`run ${run} of ${runs}: ${name}`);
      const time: ServerCaseContext['time'] = async (metric, work) => {
        const start = systemClock.monotonic();
        const result = await work();
        results.add({ case: name, metric, value: systemClock.monotonic() - start, unit: 'ms' });
        return result;
      };
      try {
        await SERVER_CASES[name].run({ account, client, sizes: options, toolVersion, signal, time });
      } catch (error) {
        working.delete(name);
        if (signal.aborted) say('Removing the temporary histories. Press Ctrl-C again to leave them.');
        else addFault(`The case "${name}" failed. ${(error as Error).message}`);
      }
      for (const problem of await account.cleanUp()) addFault(problem);
      signal.throwIfAborted();
    }
  }
  const rows = results.medians().filter((row) => working.has(row.case));
  const sizes = `--jobs ${jobs} --steps ${steps} --mb ${mb} --items ${items}`;
  const notes = [`Measured at ${client.base} (Galaxy API ${version}) with ${sizes}. The machine is the client's.`];
  return { rows, lines: formatRows(rows), notes, faults };
}

/** Checks the address, the key and the tool before anything is created. */
async function checkServer(client: GalaxyClient, cases: readonly ServerCaseName[]) {
  const explain = (statuses: number[], advice: string) => (error: unknown) => {
    if (!(error instanceof GalaxyStatusError && statuses.includes(error.status))) throw error;
    throw new Error(`${advice} (${error.message})`, { cause: error });
  };
  const keyAdvice =
    "The server does not accept the API key as a user's. Copy yours from User > Preferences > Manage API Key.";
  const { version_major } = await client
    .get(z.object({ version_major: z.string() }), '/api/version')
    .catch(explain([404], 'There is no Galaxy server at this address. Check its prefix.'))
    .catch(explain([401], keyAdvice));
  const user = await client
    .get(z.object({ id: z.string().nullish() }), '/api/users/current')
    .catch(explain([400, 401, 403], keyAdvice));
  if (!user.id) throw new Error(keyAdvice);

  const version = client.printable(version_major);
  if (!cases.some((name) => SERVER_CASES[name].needsTool)) return { version, toolVersion: '' };
  const others = SERVER_CASE_NAMES.filter((name) => !SERVER_CASES[name].needsTool).join(' ');
  const toolAdvice = `The server does not offer the tool ${SERVER_BENCH_TOOL} (Concatenate datasets). Ask its administrator, or add --only ${others}.`;
  const tool = await client
    .get(z.object({ version: z.string() }), `/api/tools/${SERVER_BENCH_TOOL}`)
    .catch(explain([400, 401, 403, 404], toolAdvice));
  return { version, toolVersion: tool.version };
}

function formatRows(rows: readonly BenchResultRow[]): string[] {
  return alignTableCells(rows.map(({ metric, value, unit }) => [metric, `${value} ${unit}`]));
}
