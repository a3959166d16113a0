// node bundle-entry.mjs SOURCE OUTPUT: see compile.ts, whose callers cannot wait for a promise.
import { build } from 'rolldown';
import { APART } from '../../../bin/build/packages.mjs';

const [input, file] = process.argv.slice(2);
await build({
  input,
  platform: 'node',
  external: APART,
  output: { file, format: 'esm', codeSplitting: false, strictExecutionOrder: true },
});
