/** Text that a template reads from an input must stay text, or the job must be rejected. */
import { describe, expect, it } from 'vitest';
import { hdaRef, runWrapper, type TestWrapper } from '../../../../fixtures/node/toolbox/constructs/construct.js';

const IMPORTS = '#import json, re, shlex, binascii, urllib.parse\n';
const LINE = 'open(str($i)).readline().strip()';
const REJECTED = 'where they could run as code';

const setText = (expression: string) => `${IMPORTS}#set $x = ${expression}\n`;
const inCommand = (command: string, expression = LINE) => ({ command: setText(expression) + command });
const inFile = (text: string, command: string, expression = LINE) => ({
  before: `<configfiles><configfile name="conf"><![CDATA[${setText(expression)}${text}\n]]></configfile></configfiles>`,
  command,
});
const inVariable = (command: string) => ({
  before: `<environment_variables><environment_variable name="X">\${open(str($i)).read().strip()}</environment_variable></environment_variables>`,
  command,
});

function run(wrapper: TestWrapper, text: string) {
  const data = [{ text: `${text}\n`, hasFile: true }];
  return runWrapper({ ...wrapper, inputs: '<param name="i" type="data"/>' }, { i: hdaRef(1) }, { data });
}

describe('text that would run as a command is rejected', () => {
  it.each([
    ['echo "$x"', 'a"; touch canary; echo "b'],
    ['echo "$x"', '$(touch canary)'],
    ["echo '$x'", "a'; touch canary; echo 'b"],
    ['echo $x', 'a; touch canary'],
    ['echo $x', 'a > canary'],
    ['echo "$x" "$x"', '; touch canary #\\'],
    ['NAME=$x; true', 'a touch canary'],
    ['> /dev/null 2>&1 NAME=$x', 'a touch canary'],
    ['true && env NAME=$x true', 'a touch canary'],
    ['echo "\\$(NAME=$x)"', 'a touch canary'],
    ['echo "\\$(echo $x)"', 'a; touch canary'],
    ['find . -name $x', '. -exec touch canary'],
    ["sh -c 'echo $x'", 'a; touch canary'],
    ["sh -c 'NAME=$x'", 'a touch canary'],
    ["eval echo '$x'", 'a; touch canary'],
    ["awk '/$x/' '$i'", 'a/{system("touch canary")}/b'],
    ['awk \'BEGIN { print "$x" }\'', 'a"; system("touch canary"); print "'],
    ['echo \'title="$x"\' > s.R && Rscript --vanilla ./s.R', 'a";system("touch canary");b="'],
    ["echo 'n = $x' | python3", '1; open("canary", "w")'],
    ["echo 'n = $x' | /usr/bin/python3 - '$i'", '1; open("canary", "w")'],
    ["sed '/$x/d' '$i'", './e touch canary x'],
    ["sed -e 's/.*/$x/g' '$i'", 'touch canary/ew /dev'],
    ["perl -e 'print $x'", 'system touch,canary'],
    ['timeout $x true', '5 touch canary'],
    ["python3 -c 'print $x'", '(1); open("canary", "w")'],
  ])('in %s, for %s', (command, text) => expect(run(inCommand(command), text)).rejects.toThrow(REJECTED));

  const HOSTILE = 'a"; touch canary; echo "b';
  it.each([
    [`${LINE}.upper().lower()[1:]`, HOSTILE],
    [`'%s' % ' '.join(${LINE}.split())`, HOSTILE],
    [`'{}'.format(${LINE}).replace('a', 'z', 1)`, HOSTILE],
    [`'<X>'.replace('<X>', ${LINE})`, HOSTILE],
    [`''.join([c for c in ${LINE}])`, HOSTILE],
    [`''.join([chr(ord(c)) for c in ${LINE}])`, HOSTILE],
    [`re.search('a(.*)', ${LINE}).group(1)`, HOSTILE],
    [`re.compile(${LINE}).pattern`, HOSTILE],
    [`re.sub('a', ${LINE}, 'a')`, '\\042\\073 touch canary \\043'],
    ["json.load(open(str($i)))['name']", '{"name": "\\u0022\\u003b touch canary \\u0023"}'],
    [`list(json.loads(${LINE}))[0]`, '{"\\u0060touch canary\\u0060": 1}'],
    [`urllib.parse.unquote(${LINE})`, '%60touch%20canary%60'],
    [`binascii.unhexlify(${LINE})`, '60696460'],
    [`'%cid%c' % (int(${LINE}), int(${LINE}))`, '96'],
    [`'{0:c}id{0:c}'.format(int(${LINE}))`, '96'],
  ])('after %s', (expression, text) => expect(run(inCommand('echo "$x"', expression), text)).rejects.toThrow(REJECTED));

  it.each([
    ['echo "$x"', "sh '$conf'", HOSTILE],
    ['echo $x', "cp '$conf' run && bash run", 'a\ntouch canary'],
    ['echo a # $x', ". '$conf'", 'a\ntouch canary'],
    ['title=$x', "if . '$conf'; then true; fi", 'a\ntouch canary'],
    ['NAME=$x', "cat '$conf' | sh", 'a touch canary'],
    ['print("$x")', "python3 '$conf'", '", open("canary", "w"), "'],
    ['n <- $x', "Rscript '$conf'", 'quit()'],
    ['system(paste("echo", "$x"))', "Rscript '$conf'", 'a; touch canary'],
    ['system("echo $x")', "Rscript '$conf'", 'a\ntouch canary'],
  ])('in the file %s, run by %s', (script, command, text) =>
    expect(run(inFile(script, command, 'open(str($i)).read().strip()'), text)).rejects.toThrow('into the file conf'),
  );

  it.each([
    ['sh -c "echo \\$X"', 'a; touch canary'],
    ['sh -c "echo \\$X"', 'a\ntouch canary'],
    ['sh -c "NAME=\\$X"', 'a touch canary'],
  ])('in a variable that %s expands, for %j', (command, text) =>
    expect(run(inVariable(command), text)).rejects.toThrow('into the variable X'),
  );
});

describe('harmless text gives the command that the template describes', () => {
  const TABLE = 'id\tGene name\tWeight (kg)';
  it.each([
    ['echo $x', LINE, 'Gene name', 'Gene name'],
    ['echo $x', 'open(str($i)).readline()', 'a-1.5', 'a-1.5'],
    ['echo "$x"', LINE, 'Müller 2,5% A/B', 'Müller 2,5% A/B'],
    ["echo 'Name: $x'", `${LINE}.lstrip('>')`, '>gi|12| a; b', 'Name: gi|12| a; b'],
    ['echo "$x"', `${LINE}.split('\\t')[2]`, TABLE, 'Weight (kg)'],
    ["echo '$x'", LINE, 'Sample source (site)', 'Sample source (site)'],
    ["echo '$x' > title && cat title || python3 plot.py title", LINE, 'Weight (kg)', 'Weight (kg)'],
    ["NAME='$x'; sh -c 'echo $x'", LINE, 'Gene name', 'Gene name'],
    ["echo a | sed 's/a/$x/g'", LINE, 'Gene name', 'Gene name'],
    ["echo a | sed '1c $x'", LINE, 'Gene name', 'Gene name'],
    ['timeout 60 echo $x', LINE, 'Gene name', 'Gene name'],
    ["awk -v name='$x' 'BEGIN { print name }'", LINE, 'a|b', 'a|b'],
    ['echo $x', `${LINE}.split('\\t').index('Gene name')`, TABLE, '1'],
    ['echo $x', `' '.join(["'%s'" % c for c in ${LINE}.split('\\t')])`, TABLE, 'id Gene name Weight (kg)'],
    ['echo $x', `'yes' if ${LINE}.startswith('#') and '";' in ${LINE} else 'no'`, '#";$', 'yes'],
    ['echo $x', 'sum(int(line) for line in open(str($i)))', '1\n 2', '3'],
    ['echo $x', `'"%s"' % json.load(open(str($i)))['a b']`, '{"a b": "c d", "e": "$;"}', 'c d'],
    ["echo '$x'", `json.dumps(${LINE}.split('\\t')[:2])`, TABLE, '["id", "Gene name"]'],
    ['echo "$x"', `${LINE}.split('\\t')[:2]`, TABLE, "['id', 'Gene name']"],
    ['echo $x', `re.sub(r'\\W+', '_', ${LINE})`, 'a"; $b', 'a_b'],
    ['echo $x', `shlex.quote(${LINE})`, "it's; (a)", "it's; (a)"],
  ])('in %s, after %s', async (command, expression, text, printed) => {
    expect((await run(inCommand(command, expression), text)).stdout).toBe(`${printed}\n`);
  });

  it.each([
    ['echo "$x"', "sh '$conf'", 'Gene name', 'Gene name'],
    ['title=$x', "cat '$conf'", 'Gene name\nSample 2', 'title=Gene name\nSample 2'],
    ['title=$x', "ln -s '$i' . && cat '$conf'", 'Gene name', 'title=Gene name'],
    [
      'label <- "$x"',
      "ls -d . > folder && grep . folder > /dev/null && cat '$conf'",
      'Weight (kg)',
      'label <- "Weight (kg)"',
    ],
    ['label <- "$x"', "cat '$conf'", 'Weight (kg)', 'label <- "Weight (kg)"'],
    ["${json.dumps({'a': $x})}", "cat '$conf'", '"$;', '{"a": "\\"$;"}'],
  ])('in the file %s', async (script, command, text, printed) => {
    const { stdout } = await run(inFile(script, command, 'open(str($i)).read().strip()'), text);
    expect(stdout.trim()).toBe(printed);
  });

  it('in a variable that is stripped', async () => {
    const variable = `<environment_variable name="X" strip="true">\${open(str($i)).readline()}</environment_variable>`;
    const wrapper = { before: `<environment_variables>${variable}</environment_variables>`, command: 'echo "\\$X"' };
    expect((await run(wrapper, 'abc')).stdout).toBe('abc\n');
  });

  it('in a quoted variable', async () => {
    expect((await run(inVariable('echo "\\$X"'), 'a"; $(b)')).stdout).toBe('a"; $(b)\n');
  });
});
