import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import {
  contextOf,
  errorsOf,
  hda,
  line,
  out,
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
  const including = (name: string) => line({ before, inputs, command: `#include source=$${name}` });
  expect(await including('m')).toBe('-t x');
  await expect(including('t')).rejects.toThrow('not a <template> macro');
  await expect(including('loop')).rejects.toThrow('more than 100 calls');
});

it('calls validate_input for a tool request, but not for a workflow step', () =>
  withTool(checking('errors["t"] = "No."'), async ({ toolbox, tool, expand }) => {
    expect(expand({}).errors).toEqual({ t: 'No.' });
    expect(toolbox.expand(tool, {}, contextOf({}), { isWorkflowStep: true }).errors).toEqual({});
  }));

it.each([
  ['raise Exception("Choose two groups")', 'Choose two groups'],
  ['int(values["t"])', 'invalid literal'],
  ['while True: pass', 'steps'],
])('refuses the request when validate_input fails in %s', async (body, reason) => {
  await expect(errorsOf(checking(body), {})).rejects.toThrow(reason);
});

it('lets open() write a temporary file, and no output', async () => {
  const writing = (path: string) =>
    out({ command: `#import tempfile\n#set p = ${path}\n#silent open(p, 'w').write('a')\ncp $p $out` });
  expect(await writing('tempfile.NamedTemporaryFile().name')).toBe('a');
  await expect(writing('str($out)')).rejects.toThrow('open() for writing');
});

it("lets open() read an input's metadata file, and not the file beside it", () => {
  const command = '#echo open($i.metadata.names + str($t)).read()';
  return withTool({ command, inputs: `${inputs}<param name="i" type="data"/>` }, async (bench, folder) => {
    const path = join(folder, 'names');
    for (const suffix of ['', '2']) await writeFile(path + suffix, 'chr1');
    const world = { data: [''] };
    const files = { inputPath: () => 'in', outputPath: () => 'out', metadataPath: () => path, workFolder: folder };
    const rendered = (t: string) =>
      bench
        .expand({ i: hda(1), t }, world)
        .jobs.map((job) => bench.toolbox.prepare(bench.tool, job, contextOf(world), files).commandLine);
    expect(rendered('')).toEqual(['chr1']);
    expect(() => rendered('2')).toThrow("not one of the job's inputs");
  });
});
