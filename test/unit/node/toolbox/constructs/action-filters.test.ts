import { expect, it } from 'vitest';
import { createFixtureContext, hdaRef, withTool } from '../../../../fixtures/node/toolbox/constructs/construct.js';

const inputs = `<param name="i" type="data" format="data"/><param name="list" type="text"/>
<param name="b" type="boolean" checked="true" truevalue="--yes"/>`;
const fixture = { data: [{ extension: 'bed', metadata: { endCol: 3 } }] };
const SPLIT = '<filter type="multiple_splitter" column="0"/>';

function metadataAfter(actions: string, list = '') {
  const outputs = `<data name="out" format="txt"><actions>${actions}</actions></data>`;
  return withTool({ command: 'x', inputs, outputs }, async ({ toolbox, tool, expand }) => {
    const { jobs } = expand({ i: hdaRef(1), list }, fixture);
    return jobs.flatMap((job) => toolbox.plan(tool, job, createFixtureContext(fixture)))[0]?.metadata;
  });
}

const filtering = (filters: string) =>
  `<action type="metadata" name="m"><option type="from_param" name="list">${SPLIT}${filters}</option></action>`;

it.each([
  ['', 'a,b', 'b'],
  ['<filter type="boolean" column="0" cast="int"/>', '2,0,x', '2'],
  ['<filter type="boolean" column="0" cast="string_as_bool" keep="false"/>', 'no,Yes', 'no'],
  ['<filter type="param_value" column="0" value="9" compare="gt" cast="int"/>', '10,9,x', '10'],
  ['<filter type="param_value" column="0" value="b" compare="neq"/>', 'a,b', 'a'],
  ['<filter type="column_replace" column="-1" old_value="a" new_value="$$"/>', 'aba', '$$b$$'],
  ['<filter type="insert_column" value="x,y"/><filter type="multiple_splitter" column="1"/>', 'a', 'a'],
  [
    '<filter type="insert_column" column="0" value="1" iterate="true"/><filter type="metadata_value" ref="i" name="endCol" column="1"/>',
    '5,3,7',
    '2',
  ],
])('the filters %j turn %s into %s', async (filters, list, expected) => {
  expect(await metadataAfter(filtering(filters), list)).toEqual({ m: expected });
});

it('applies every case that matches the output so far, and compares a boolean by its truevalue', async () => {
  const set = (name: string) => `<action type="metadata" name="${name}" default="x"/>`;
  const actions = `<action type="format" default="bed"/><conditional name="out">
<when datatype_isinstance="tabular">${set('a')}</when><when datatype_isinstance="interval">${set('b')}</when>
</conditional><conditional name="b"><when value="--yes">${set('c')}</when></conditional>`;
  expect(await metadataAfter(actions)).toEqual({ a: 'x', b: 'x', c: 'x' });
});

it('rejects a request whose splitters multiply the rows beyond the limit', async () => {
  const actions = filtering(`<filter type="insert_column" column="0" ref="list"/>${SPLIT}`);
  await expect(metadataAfter(actions, '1,'.repeat(400))).rejects.toThrow('more than 100000 rows');
});
