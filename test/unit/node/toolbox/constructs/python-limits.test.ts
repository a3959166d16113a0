import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import {
  createFixtureContext,
  getRequestErrors,
  hdaRef,
  renderTestCommand,
  runForOutput,
  withDataTables,
  withTool,
} from '../../../../fixtures/node/toolbox/constructs/construct.js';

const inputs = '<param name="t" type="text" value="x"/>';
const checking = (body: string) => ({
  before: '<code file="c.py"/>',
  command: 'true',
  inputs,
  beside: { 'c.py': `def validate_input(trans, errors, values, inputs):\n    ${body}\n` },
});

it('includes template macros within the limits, and never the text of a parameter', async () => {
  const before =
    '<macros><template name="m">-t $t</template><template name="loop">#include source=$loop</template></macros>';
  const including = (name: string) => renderTestCommand({ before, inputs, command: `#include source=$${name}` });
  expect(await including('m')).toBe('-t x');
  await expect(including('t')).rejects.toThrow('not a <template> macro');
  await expect(including('loop')).rejects.toThrow('more than 100 nested function calls');
});

it('calls validate_input for a tool request, but not for a workflow step', () =>
  withTool(checking('errors["t"] = "No."'), async ({ toolbox, tool, expand }) => {
    expect(expand({}).errors).toEqual({ t: 'No.' });
    expect(toolbox.expand(tool, {}, createFixtureContext({}), { isWorkflowStep: true }).errors).toEqual({});
  }));

it.each([
  ['raise Exception("Choose two groups")', 'Choose two groups'],
  ['int(values["t"])', 'invalid literal'],
  ['while True: pass', 'steps'],
])('rejects the request when validate_input fails in %s', async (body, reason) => {
  await expect(getRequestErrors(checking(body), {})).rejects.toThrow(reason);
});

it('lets open() write a temporary file, but not an output', async () => {
  const writing = (path: string) =>
    runForOutput({ command: `#import tempfile\n#set p = ${path}\n#silent open(p, 'w').write('a')\ncp $p $out` });
  expect(await writing('tempfile.NamedTemporaryFile().name')).toBe('a');
  await expect(writing('str($out)')).rejects.toThrow('open() for writing');
});

it('lets a command read and rewrite a configuration file, but not copy its quotes', async () => {
  const before = `<configfiles><configfile name="conf">{"text": "it's"}</configfile></configfiles>`;
  const reading = '#import json\n#set values = json.load(open($conf))\n';
  const rewriting = "#set values['n'] = 2\n#silent json.dump($values, open($conf, 'w'), sort_keys=True)\ncp $conf $out";
  expect(await runForOutput({ before, command: reading + rewriting })).toBe(`{"n": 2, "text": "it's"}`);
  await expect(runForOutput({ before, command: `${reading}echo $values['text']` })).rejects.toThrow('into the command');
});

it("lets open() read an input's metadata file, and not the file beside it", () => {
  const command = '#echo open($i.metadata.names + str($t)).read()';
  return withTool({ command, inputs: `${inputs}<param name="i" type="data"/>` }, async (bench, folder) => {
    const path = join(folder, 'names');
    for (const suffix of ['', '2']) await writeFile(path + suffix, 'chr1');
    const fixture = { data: [''] };
    const files = { inputPath: () => 'in', outputPath: () => 'out', metadataPath: () => path, workFolder: folder };
    const rendered = (t: string) =>
      bench
        .expand({ i: hdaRef(1), t }, fixture)
        .jobs.map((job) => bench.toolbox.prepare(bench.tool, job, createFixtureContext(fixture), files).commandLine);
    expect(rendered('')).toEqual(['chr1']);
    expect(() => rendered('2')).toThrow("not one of the job's inputs");
  });
});

it("exposes only a sanitized subset of Galaxy's server objects", async () => {
  const origin = () => ({ historyName: "Ann's", tool: 'cat1', toolVersion: '1' });
  const context = { origin, ...withDataTables({ genomes: { columns: ['value'], rows: [['hg38']] } }).context };
  const fixture = { data: [{ extension: 'bed', metadata: { columns: 3 } }], context };
  const render = (command: string) =>
    renderTestCommand({ command, inputs: '<param name="i" type="data"/>' }, { i: hdaRef(1) }, fixture);
  expect(await render('$__app__.security.encode_id($i.id)')).toBe(hdaRef(1).id);
  expect(await render('#echo $__app__.tool_data_tables["genomes"].get_fields()[0][0]')).toBe('hg38');
  expect(await render('$i.history.get_display_name() $i.creating_job.tool_id')).toBe('Ann__sq__s cat1');
  expect(await render('$i.datatype.edam_format $i.get_size(nice_size=True)')).toMatch(/^format_3003 10 b/);
  expect(await render('#echo dict($i.get_metadata().items())["columns"]')).toBe('3');
  expect(await render('$__app__.config.galaxy_infrastructure_url $__galaxy_url__')).toBe(
    'http://localhost:8080 http://localhost:8080',
  );
  expect(await render('$__app__.config.max_discovered_files')).toBe('10000');
  await expect(render('$__app__.config.id_secret')).rejects.toThrow("cannot find 'id_secret'");
});

it('rejects an invalid discovery pattern only for jobs that produce its output', async () => {
  const outputs =
    '<collection name="c" type="list"><filter>t == "c"</filter><discover_datasets pattern="(*)"/></collection>';
  expect(await renderTestCommand({ command: 'true', inputs, outputs })).toBe('true');
  await expect(renderTestCommand({ command: 'true', inputs, outputs }, { t: 'c' })).rejects.toThrow(
    'nothing to repeat',
  );
});
