import { describe, expect, it } from 'vitest';
import {
  buildRoutingInput,
  formatRoutingResult,
  HOUR,
  listRoutingProblems,
  loadJobConfText,
  requireDestination,
} from '../../../../fixtures/node/jobs/routing/support.js';

const PLUGINS = `<plugins workers="4">
  <plugin id="local" type="runner" load="galaxy.jobs.runners.local:LocalJobRunner"/>
  <plugin id="batch" type="runner" load="galaxy.jobs.runners.slurm:SlurmJobRunner"/>
  <plugin id="pbs" type="runner" load="galaxy.jobs.runners.pbs:PBSJobRunner"/>
  <plugin id="dynamic" type="runner"><param id="rules_module">site.rules</param></plugin>
</plugins>`;
const load = (body: string, files?: Record<string, string>) =>
  loadJobConfText(`<?xml version="1.0"?>\n<job_conf>${PLUGINS}\n${body}</job_conf>`, files);

describe('job_conf.xml', () => {
  it('routes like the same configuration in YAML', async () => {
    const xml = await load(
      `<macros><import>macros.xml</import><token name="@HOURS@">03</token></macros>
      <handlers default="main"><handler id="main"/></handlers>
      <destinations default="here">
        <destination id="here" runner="local">
          <param id="local_slots"> 2 </param>
          <env id="LC_ALL">C</env><env file="/srv/env.sh"/><env exec="module load java"/><env id="A" raw="true">'b'</env>
          <resubmit condition="walltime_reached" destination="long" handler="main"/>
        </destination>
        <expand macro="slurm" id="long" cores="8"/>
      </destinations>
      <tools><tool id="bwa" destination="cluster" handler="main"/><tool id="cat1" handler="main"/></tools>
      <limits>
        <limit type="destination_total_concurrent_jobs" tag="cluster">200</limit>
        <limit type="output_size">1GB</limit><limit type="walltime"/>
      </limits>`,
      {
        'config/macros.xml': `<macros><xml name="slurm" tokens="id,cores">
          <destination id="@ID@" runner="batch" tags="cluster, big">
            <param id="nativeSpecification">--ntasks=@CORES@ --time=@HOURS@:00:00</param>
          </destination></xml></macros>`,
      },
    );
    const yaml = await loadJobConfText(`
execution:
  default: here
  environments:
    here:
      runner: local
      local_slots: 2
      env: [{name: LC_ALL, value: C}, {file: /srv/env.sh}, {execute: module load java}, {name: A, value: "'b'", raw: true}]
      resubmit: [{condition: walltime_reached, environment: long}]
    long: {runner: slurm, tags: [cluster, big], native_specification: "--ntasks=8 --time=03:00:00"}
tools: [{id: bwa, environment: cluster}]
limits: [{type: environment_total_concurrent_jobs, tag: cluster, value: 200}, {type: output_size, value: 1GB}]`);
    const destinationOf = (rules: typeof xml, tool: string) => requireDestination(rules.route(buildRoutingInput(tool)));
    for (const tool of ['bwa', 'cat1']) expect(destinationOf(xml, tool)).toEqual(destinationOf(yaml, tool));
    expect(destinationOf(xml, 'bwa')).toMatchObject({ runner: 'slurm', cores: 8, walltimeMs: 3 * HOUR });
    expect(listRoutingProblems(xml)).toEqual(['note runner 2']);
  });

  it.each([
    ['an unsupported runner', '<destinations><destination id="a" runner="pbs"/></destinations>'],
    [
      'a Python rule',
      '<destinations><destination id="a" runner="dynamic"><param id="function">f</param></destination></destinations>',
    ],
    [
      'a default from a variable that is not set',
      '<destinations default="a" default_from_environ="NO_SUCH_VARIABLE"><destination id="a" runner="local"/></destinations>',
    ],
    [
      'a destination that is turned off',
      `<destinations default="a"><destination id="b" runner="batch"/>
        <destination id="a" runner="local"><param id="enabled">false</param></destination></destinations>`,
    ],
  ])('makes jobs wait for %s, and names the line', async (_, body) => {
    const routing = await load(body);
    expect(routing.route(buildRoutingInput('x')).is).toBe('waits');
    expect(routing.problems.filter(({ level }) => level !== 'note')).toMatchObject([{ line: 8 }]);
  });

  it('reads the TPV files of a dispatcher', async () => {
    const routing = await load(
      `<destinations><destination id="tpv" runner="dynamic"><param id="function">map_tool_to_destination</param>
        <param id="tpv_config_files">config/a.yml, b.yml</param></destination></destinations>`,
      { 'config/a.yml': 'tools: {x: {cores: 3}}', 'config/b.yml': 'destinations: {d: {runner: batch}}' },
    );
    expect(formatRoutingResult(routing.route(buildRoutingInput('x')))).toBe('placed in d');
    expect(requireDestination(routing.route(buildRoutingInput('x'))).cores).toBe(3);
  });
});
