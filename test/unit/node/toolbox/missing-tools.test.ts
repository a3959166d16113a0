import { describe, expect, it } from 'vitest';
import { adviseOnMissingTools, describeMissingTutorialTools } from '../../../../node/toolbox/shed/missing-tools.js';
import { parseShedRepositoryName } from '../../../../node/toolbox/shed/names.js';
import { INTRODUCTION_TOOL_SET, TOOL_SETS } from '../../../../node/toolbox/shed/sets/tool-sets.js';
import type { Tool } from '../../../../node/toolbox/tool.js';

const MAIN = 'toolshed.g2.bx.psu.edu/repos';
const FASTQC = `${MAIN}/devteam/fastqc/fastqc/0.72`;
const toolbox = {
  tool: (id: string) =>
    id === 'fastqc' || id === 'sort1' ? ({ name: id, bundled: true, section: { name: 'Basics' } } as Tool) : undefined,
};
const advise = (ids: string[], sheds: string[] = []) => adviseOnMissingTools(ids, { toolbox, sheds, nodeName: 'Ulm' });
const commandOf = (id: string, sheds?: string[]) =>
  /runs `galaxy-node tool install (.*?)`/.exec(advise([id], sheds))?.[1];

describe('the advice on missing tools', () => {
  it('names the repository, the bundled equivalent, whom to ask and the commands', () => {
    expect(advise([FASTQC])).toBe(
      'fastqc is in the Tool Shed repository devteam/fastqc. ' +
        'The bundled tool "fastqc" under Basics is an equivalent, but its options may differ. ' +
        'Ask the administrator of this node (Ulm) to install it. ' +
        `The administrator runs \`galaxy-node tool install ${FASTQC} --programs\`. ` +
        'Alternatively, `galaxy-node tool install introduction` installs it with the other tools of the introductory tutorials.',
    );
    expect(advise(['tp_sort_header_tool'])).toContain('bgruening/text_processing. The bundled tool "sort1"');
    expect(advise(['hisat2', FASTQC])).toMatch(/hisat2 --programs; galaxy-node .*tool install common` installs them/);
    expect(advise(['barchart_gnuplot'])).toMatch(/^barchart_gnuplot ships inside Galaxy.*Visualize tab/);
    expect(advise(['unheard_of', FASTQC])).not.toContain('Alternatively');
    expect(advise(['unheard_of'])).toBe('Ask the administrator of this node (Ulm) to install it.');
  });

  it.each([
    [`${MAIN}/ada/text/sort`, [], 'ada/text --programs'],
    [`${MAIN}/ada/text/a tool/1`, [], `'${MAIN}/ada/text/a tool/1' --programs`],
    [`${MAIN}/ada/text/$(reboot)/<b>`, [], 'ada/text --programs'],
    [`${MAIN}/ada/$(reboot)/sort/1`, [], undefined],
    [FASTQC, ['http://mirror.example'], 'devteam/fastqc --programs'],
    ['shed.example/repos/ada/text/sort/1', [], undefined],
    ['shed.example/repos/ada/text/sort/1', ['shed.example'], 'shed.example/repos/ada/text/sort/1 --programs'],
    [
      'shed.example/repos/ada/text/sort',
      ['first.example', 'http://shed.example'],
      'ada/text --shed http://shed.example --programs',
    ],
  ])('recommends for %s, with the Tool Sheds %j: %s', (id, sheds, command) => {
    expect(commandOf(id, sheds)).toBe(command);
    expect(advise([id], sheds)).not.toMatch(/reboot|</);
  });
});

it("says which of the tutorials' tools cannot be used", () => {
  const describeWith = (absent: string, lacking = '') =>
    describeMissingTutorialTools({
      tool: (id) => (id.endsWith(absent) ? undefined : ({ id } as Tool)),
      lacks: ({ id }) => (id.endsWith(`/${lacking}`) ? 'a program' : undefined),
    });
  const total = INTRODUCTION_TOOL_SET.members.length;
  expect(describeWith('')).toBe("The tools for Galaxy's introductory tutorials are not installed on this node.");
  expect(describeWith('/fastp')).toMatch(
    new RegExp(`^1 of the ${total} tools .* is not installed on this node: fastp`),
  );
  expect(describeWith('/none', 'multiqc')).toMatch(/programs are missing: multiqc\.$/);
  expect(describeWith('/none')).toBeUndefined();
});

it.each(TOOL_SETS)('the set $name lists each tool once, and each repository in one section', ({ members }) => {
  const sections = new Map(members.map(({ owner, name, section }) => [`${owner}/${name}`, section]));
  expect(members.filter(({ owner, name, section }) => sections.get(`${owner}/${name}`) !== section)).toEqual([]);
  expect([...sections.keys()].filter((label) => parseShedRepositoryName(label) === undefined)).toEqual([]);
  expect(new Set(members.map(({ id }) => id)).size).toBe(members.length);
});
