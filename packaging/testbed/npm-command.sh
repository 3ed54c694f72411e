#!/bin/sh
# A command of the npm package `squall-testbed`. It becomes the program from the package for this platform, so signals and
# exit statuses pass through nothing else. `language_packages.py` fills in the name of the program.
program=$(node -e '
const name = `squall-testbed-${process.platform}-${process.arch}`;
const ownFolder = require("path").dirname(require("fs").realpathSync(process.argv[1]));
try {
  console.log(require.resolve(`${name}/bin/@PROGRAM@`, { paths: [ownFolder, process.cwd()] }));
} catch {
  console.error(`@PROGRAM@: the package ${name} is missing. Install its file beside squall-testbed.`);
  process.exit(2);
}
' "$0") || exit
exec "$program" "$@"
