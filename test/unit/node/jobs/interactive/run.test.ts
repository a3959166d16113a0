/** Tests how an interactive tool's wrapper is parsed and turned into a run spec. */

import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { adaptSpecForInteractiveTool } from '../../../../../node/jobs/interactive/interactive-run.js';
import type { JobRunSpec } from '../../../../../node/jobs/run-spec.js';
import { lintToolFile } from '../../../../../node/toolbox/lint/lint.js';
import { checkInteractivePrerequisites } from '../../../../../node/toolbox/requirements/interactive-needs.js';
import { ToolDependencyResolver } from '../../../../../node/toolbox/requirements/requirements.js';
import { packageRoot } from '../../../../../protocol/runtime/package.js';
import { loadTestWrappers, temporaryFolder } from '../../../../fixtures/node/toolbox/run-tool.js';
import { createVersionPolicy } from '../../../../support/program-versions.js';
import { buildInteractiveRunSpec, INTERACTIVE_JOB_ID, TEST_ENTRY_POINT } from './spec.js';

let folder: Awaited<ReturnType<typeof temporaryFolder>>;
beforeEach(async () => {
  folder = await temporaryFolder();
});
afterEach(() => folder.remove());

const load = (point: string, more = '') =>
  loadTestWrappers(folder.path, {
    't.xml': `<tool id="t" name="T" version="1" tool_type="interactive"><command>x</command>
<entry_points>${point}</entry_points>${more}</tool>`,
    'plain.xml': '<tool id="plain" name="P" version="1"><command>x</command></tool>',
  });
const inject = (kind: string, text: string) =>
  `<environment_variables><environment_variable name="P" inject="${kind}">${text}</environment_variable></environment_variables>`;
const PORT = '<entry_point label="a"><port>80</port></entry_point>';

describe("an interactive tool's wrapper", () => {
  it('in the documented example has no lint errors', async () => {
    const findings = await lintToolFile(join(packageRoot(), 'docs/examples/guest_book.xml'));
    expect(findings?.filter(({ level }) => level === 'error')).toEqual([]);
  });

  it('defines entry points, which other tools do not have', async () => {
    const toolbox = await load(
      `<entry_point name="Lab" label="a" requires_domain="False" requires_path_in_url="True" requires_path_in_header_named="X-Root">
        <port> 8888 </port><url>lab</url></entry_point><entry_point><port>80</port></entry_point>`,
      inject('entry_point_path_for_label', 'a'),
    );
    expect(toolbox.tool('t')?.entryPoints).toMatchObject([
      { name: 'Lab', label: 'a', port: 8888, url: 'lab', keepsPath: true, pathHeader: 'X-Root', variables: ['P'] },
      { name: 'T', port: 80, url: '', keepsPath: false, variables: [] },
    ]);
    expect(toolbox.tool('t')).toMatchObject({
      notes: [{ line: 3, message: expect.stringContaining('requires its own domain') }],
    });
    expect(toolbox.tool('plain')).not.toHaveProperty('entryPoints');
  });

  it.each([
    ['', '', 'needs 1 to 16 <entry_point>'],
    [PORT.repeat(17), '', 'needs 1 to 16 <entry_point>'],
    ['<entry_point/>', '', 'from 1 to 65535'],
    ['<entry_point><port>65536</port></entry_point>', '', ', not "65536"'],
    [
      '<entry_point requires_path_in_header_named="Host"><port>1</port></entry_point>',
      '',
      '"Host" is not an allowed header name',
    ],
    [PORT, inject('entry_point_path_for_label', 'b'), 'has the label "b"'],
    [PORT, inject('api_key', ''), 'inject="api_key"'],
  ])('is rejected with the reason: %#', async (point, more, reason) => {
    expect((await load(point, more)).problems()).toMatchObject([{ message: expect.stringContaining(reason) }]);
  });
});

describe('the prerequisites of an interactive tool', () => {
  const satisfied = { isOn: true, isConfined: false, engine: 'podman', isInContainer: true, canEnter: true } as const;

  it.each([
    [{ isOn: false }, 'interactive.enabled'],
    [{ isConfined: true }, 'cannot be interactive'],
    [{ engine: 'docker' as const }, 'need podman'],
    [{ isInContainer: false }, 'no image'],
    [{ canEnter: false }, 'nsenter'],
  ])('are not met with %o', (overrides, reason) => {
    expect(checkInteractivePrerequisites(satisfied)).toBeUndefined();
    expect(checkInteractivePrerequisites({ ...satisfied, ...overrides })).toContain(reason);
  });

  it('require the feature to be enabled and a container engine', () => {
    const tool = { id: 't', requirements: [], entryPoints: [TEST_ENTRY_POINT] };
    const resolver = (more: object) =>
      new ToolDependencyResolver(
        { versions: createVersionPolicy(), clock: { monotonic: () => 0 } },
        { path: '', environment: null, container: null, ...more },
      );
    expect(() => resolver({}).refuse(tool)).toThrow('are disabled');
    expect(resolver({}).lacks(tool)).toContain('are disabled');
    expect(() => resolver({ interactive: true }).refuse(tool)).toThrow('need podman');
  });
});

describe("an interactive tool's run", () => {
  it('is confined, has no network, receives its path, and fails only by its exit code', () => {
    expect(adaptSpecForInteractiveTool(buildInteractiveRunSpec('/run'), 't', 1000).work).toMatchObject({
      place: { confined: true, network: false },
      command: {
        environment: { P: `/interactivetool/ep/${INTERACTIVE_JOB_ID}/0/lab` },
        configFiles: [{ text: 'serve' }],
        failureRules: [{ when: 'exit-code', from: 1, level: 'fatal' }],
      },
    });
  });

  it.each([
    [null, 1000],
    [5000, 1000],
    [300, 300],
  ])('combines a job time limit of %s and an interactive limit of 1000 into %s', (walltimeMs, wanted) => {
    const spec = buildInteractiveRunSpec('/run');
    expect(
      adaptSpecForInteractiveTool({ ...spec, limits: { ...spec.limits, walltimeMs } }, 't', 1000).limits.walltimeMs,
    ).toBe(wanted);
  });

  it('is rejected on a batch system', () => {
    const spec: JobRunSpec = { ...buildInteractiveRunSpec('/run'), batch: { system: 'slurm', gpus: 0, arguments: [] } };
    expect(() => adaptSpecForInteractiveTool(spec, 't', 1000)).toThrow('send t to slurm');
  });
});
