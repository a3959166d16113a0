/** Takes one seed's workflow, run and history from one server to the other and back, and lists what has changed. */
import { SimRandom } from '../../sim/random.js';
import { DataReader } from './data-view.js';
import { extendHistory } from './random-history.js';
import { drawWorkflow, type RandomWorkflow } from './random-workflow.js';
import type { ArchiveFormat, Server, WorkflowFormat } from './server.js';
import { getShedToolId } from './set-up.js';
import { describeWorkflow, type GaFile, listUuids } from './workflow-view.js';

export interface TripServers {
  galaxy: Server;
  node: Server;
  shedUrl: string;
}

export interface TripResult {
  name: string;
  /** The differences, or the error that has ended the trip. */
  problems: string[];
}

const VALUE_CHARS_SHOWN = 200;

export function listDifferences(expected: unknown, found: unknown, path: string): string[] {
  if (typeof expected !== 'object' || typeof found !== 'object' || expected === null || found === null) {
    const show = (value: unknown) => JSON.stringify(value)?.slice(0, VALUE_CHARS_SHOWN) ?? 'absent';
    return expected === found ? [] : [`${path} was ${show(expected)}, and is ${show(found)}`];
  }
  const [before, after] = [new Map(Object.entries(expected)), new Map(Object.entries(found))];
  return [...new Set([...before.keys(), ...after.keys()])].flatMap((key) =>
    listDifferences(before.get(key), after.get(key), `${path} > ${key}`),
  );
}

export async function playTrips(servers: TripServers, seed: number, start: 'node' | 'galaxy'): Promise<TripResult[]> {
  const [home, away] = start === 'node' ? [servers.node, servers.galaxy] : [servers.galaxy, servers.node];
  const random = new SimRandom(`round trip ${seed} from ${start}`);
  const getToolId = (tool: string) => getShedToolId(servers.shedUrl, tool);
  const drawn = drawWorkflow(random, { getToolId, usesNumberedNames: start === 'node' });
  const results: TripResult[] = [];
  const check = async (name: string, list: () => Promise<string[]>) => {
    const problems = await list().catch((error: Error) => [error.message]);
    results.push({ name: `Seed ${seed} from ${home.name}: ${name}`, problems });
  };
  /** Moves an item there and back, and compares each copy with the original. */
  const travel = async (
    original: string,
    move: (from: Server, to: Server, id: string) => Promise<string>,
    read: (server: Server, id: string) => Promise<object>,
  ) => {
    const expected = await read(home, original);
    // Galaxy's import turns a skipped job into a failed one.
    const afterGalaxy = JSON.parse(JSON.stringify(expected).replaceAll('/1.0 skipped"', '/1.0 error"'));
    const there = await move(home, away, original);
    const arrived = await read(away, there);
    const back = await move(away, home, there);
    const problems = [
      ...listDifferences(away === servers.galaxy ? afterGalaxy : expected, arrived, `at ${away.name}`),
      ...listDifferences(afterGalaxy, await read(home, back), `back at ${home.name}`),
    ];
    return { there, back, problems };
  };

  const workflow = await home.importWorkflow(drawn.file);
  const original = await run(home, workflow, drawn);
  const [runFormat, archiveFormat]: [WorkflowFormat, ArchiveFormat] = [
    random.is(0.5) ? 'ga' : 'format2',
    random.is(0.5) ? 'tar.gz' : 'rocrate.zip',
  ];
  for (const format of ['ga', 'format2'] as const) {
    await check(`the workflow as ${format}`, async () => {
      const {
        there,
        back,
        problems: all,
      } = await travel(
        workflow,
        async (from, to, id) => to.importWorkflow(await from.exportWorkflow(id, format)),
        async (server, id) => {
          const file = (await server.exportWorkflow(id, 'ga')) as GaFile;
          // Galaxy checks some UUIDs only when it shows a workflow, which it cannot do with a `pick_value` step.
          if (Object.values(file.steps).every(({ type }) => type !== 'pick_value')) await server.get(`workflows/${id}`);
          // Galaxy's Format 2 has no UUIDs for inputs.
          return { ...describeWorkflow(file), ...(format === 'ga' && { uuids: listUuids(file) }) };
        },
      );
      // Galaxy's Format 2 download names the comments in a frame by their ids, but lists them in another order.
      const isMixedUp = (problem: string) =>
        !problem.startsWith('at Galaxy') && problem.includes('> frame > comments >');
      const problems = format === 'ga' ? all : all.filter((problem) => !isMixedUp(problem));
      if (format !== runFormat || problems.length > 0) return problems;
      const readResults = (server: Server, id: string) => new DataReader(server, true).readResults(id);
      const expected = await readResults(home, original.invocation);
      for (const [server, id] of [
        [away, there],
        [home, back],
      ] as const) {
        const found = await readResults(server, (await run(server, id, drawn)).invocation);
        problems.push(...listDifferences(expected, found, `the copy's run at ${server.name}`));
      }
      return problems;
    });
  }
  await check(`the run as ${archiveFormat}`, async () => {
    const move = async (from: Server, to: Server, id: string) =>
      to.importInvocation(await from.exportArchive(`invocations/${id}`, archiveFormat));
    return (await travel(original.invocation, move, (server, id) => new DataReader(server).readInvocation(id)))
      .problems;
  });
  await check(`the history as ${archiveFormat}`, async () => {
    await extendHistory(home, original.history, random, { getToolId, url: `${servers.shedUrl}/api/version` });
    const move = async (from: Server, to: Server, id: string) =>
      to.importHistory(await from.exportArchive(`histories/${id}`, archiveFormat));
    return (await travel(original.history, move, (server, id) => new DataReader(server).readHistory(id))).problems;
  });
  return results;
}

async function run(server: Server, workflow: string, { inputs }: RandomWorkflow) {
  const history = await server.createHistory();
  const values: Record<string, unknown> = {};
  for (const [label, input] of Object.entries(inputs))
    values[label] = 'value' in input ? input.value : await server.upload(history, input.upload);
  await server.waitForJobs(history);
  return { history, invocation: await server.invoke(workflow, history, values) };
}
