import { afterAll, beforeAll, expect } from 'vitest';
import { render } from '../../../../fixtures/node/toolbox/cheetah/render.js';
import { CheetahOracle, itWithCheetah } from '../../../../support/cheetah-oracle.js';

let oracle: CheetahOracle;
beforeAll(() => {
  oracle = new CheetahOracle();
});
afterAll(() => oracle.stop());

const macros = {
  setter: '#set global $g = $n + 1\n#set $own = 1\n$n',
  reader: '$varExists("own") $f()',
  definer: '#def f()\ninner#slurp\n#end def\n$f()',
};
const names = { ...macros, n: 2, group: { __index__: 4, list: [1, { a: null }] } };
const OUTER = '#def f()\nouter#slurp\n#end def\n';
const DATES = '#from datetime import date, datetime, timedelta\n';

itWithCheetah.each([
  'a\n  #include source=$setter#\n$g $varExists("own")',
  `${OUTER}#set $own = 1\n#include source=$reader\nend`,
  `${OUTER}#include source=$definer\n$f()`,
  '#include source=$definer\n$varExists("f")',
  '#include raw source=$setter',
  '$group.__index__',
  `${DATES}#echo date(2024, 3, 1) - timedelta(1)`,
  `${DATES}#echo date(2024, 3, 1) - timedelta(hours=5)`,
  `${DATES}#echo datetime(2024, 3, 1) - datetime(2024, 3, 2, 1, 2)`,
  `${DATES}#echo timedelta(weeks=1, seconds=0.5) * 2 + datetime(2023, 12, 31)`,
  `${DATES}#echo [date(2024, 1, 2) == date(2024, 1, 2), date(2024, 1, 2) < date(2023, 5, 6), bool(timedelta())]`,
  `${DATES}#echo len({date(2024, 1, 2), date(2024, 1, 2)})`,
  `${DATES}#echo '{:%d %b %Y, day %j}'.format(date(2024, 12, 31))`,
  '#import time\n#echo time.strftime("%c", time.gmtime(86400))',
  `<%
from collections.abc import Mapping
def leaves(value):
    if isinstance(value, Mapping):  # a comment
        return [x for one in value.values()  # and one within brackets
                for x in leaves(one)]

    elif type(value) is list: return sum(map(leaves, value), [])
    return [value]
for leaf in leaves(self.getVar('group')):
    try:
        write(str(int(leaf)))
    except TypeError:
        continue
    finally:
        write(';')
else:
    write('end')
%>`,
])('%j renders as in Cheetah', async (template) => {
  const output = render(template, names, { includes: Object.values(macros) });
  expect({ output }).toEqual(await oracle.render(template, names));
});
