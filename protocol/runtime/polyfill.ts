/**
 * The first import of both programs, and of programs that embed them (docs/reference/embedding.md). It stops a Node.js
 * that lacks features which the other modules use, and which would otherwise fail later with an unrelated error.
 */
const NODE_MAJOR_MIN = 26;

if (Number.parseInt(process.versions.node, 10) < NODE_MAJOR_MIN) {
  throw new Error(
    `Distributed Galaxy needs Node.js ${NODE_MAJOR_MIN} or later, but ${process.execPath} is ${process.version}. ` +
      'Install a current Node.js, or the Debian package, which includes one.',
  );
}
