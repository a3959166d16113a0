import { expect, it } from 'vitest';
import { runSimScenario } from '../../sim/mutations/scenario.js';
import { hashToolInputs, parseSimToolOutput } from '../../sim/tools.js';

it('each simulated node runs its own tool version on its own genome, and nodes can share an institution', () =>
  runSimScenario({
    nodes: 3,
    setups: {
      Uppsala: { tools: [{ id: 'mapper', readsGenome: true, varies: true }], genomes: { hg38: 'ACGT' } },
      Freiburg: { tools: [{ id: 'mapper', version: '2.0', readsGenome: true }], genomes: { hg38: 'TTTT' } },
      Lyon: { institution: 'Freiburg', options: { 'jobs.lend': true } },
    },
    async play(scene) {
      const uppsala = scene.node('Uppsala');
      const anna = await scene.user('anna', uppsala);
      const input = await scene.dataset(anna, 'reads\n');
      const map = async () => scene.result(anna, (await scene.run(anna, 'mapper', input, { ref: 'hg38' })).output);
      const first = await map();
      expect(parseSimToolOutput(first.text)).toMatchObject({
        version: '1.0',
        genome: 'ACGT',
        input: hashToolInputs(['reads\n']),
      });
      expect((await map()).text).not.toBe(first.text);

      uppsala.failingTools.add('mapper');
      expect((await map()).state).toBe('error');

      await scene.rehome(anna, scene.node('Freiburg'));
      expect(parseSimToolOutput((await map()).text)).toMatchObject({ version: '2.0', genome: 'TTTT' });
      const names = scene.world.coordinator.parts.registry.list().map(({ record }) => record.name);
      expect(names.sort()).toEqual(['Freiburg', 'Freiburg', 'Uppsala']);
    },
  }));
