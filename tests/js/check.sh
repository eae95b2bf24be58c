#!/usr/bin/env bash
# ESLint on all JavaScript, and `tsc --checkJs --strict` on tests/style.mjs and all that is not in tests/. New files are found by themselves.
# exempt.txt lists the files that are older than these checks. It also checks that the bundles of the tracker's page and docs/api.md are up to date,
# and the types of the code in today's manual and in that of the last release.
#
# If a source file imports the types of a package, add that package to deploy/js/package.json, or its `@types` to package.json here.
set -euo pipefail
cd "$(dirname "$0")/../.."

here=tests/js
for folder in "$here" deploy/js; do
  cmp -s "$folder/package-lock.json" "$folder/node_modules/.installed" ||
    (cd "$folder" && npm ci && cp package-lock.json node_modules/.installed)
done

mapfile -t files < <(
  find . \( -name node_modules -o -name target -o -name '.?*' -o -path ./tracker/web/pkg -o -path ./tracker/web/dist \) -prune -o \
    \( -name '*.js' -o -name '*.jsx' -o -name '*.mjs' -o -name '*.cjs' \) -printf '%P\n' | grep -vxFf "$here/exempt.txt" | sort
)
mapfile -t sources < <(printf '%s\n' "${files[@]}" | grep -v '^tests/')
sources+=(tests/style.mjs)

status=0
"$here/node_modules/.bin/eslint" --config "$here/eslint.config.js" --max-warnings 0 "${files[@]}" || status=1

# ESLint cannot parse TypeScript, so it gets the example without its types. tests/packages/board.test.mjs checks those.
for file in examples/board/*.ts examples/board/client/*.tsx; do
  deploy/js/node_modules/.bin/esbuild "$file" |
    "$here/node_modules/.bin/eslint" --config "$here/eslint.config.js" --max-warnings 0 --stdin --stdin-filename "$file.js" || status=1
done

# The compiler also reports on exempt files that a source imports. Those reports are left out.
project=$here/node_modules/.tsconfig.json
node -p 'JSON.stringify({ extends: "../tsconfig.json", files: process.argv.slice(1).map(file => "../../../" + file) })' \
  peer/js/easypeers.d.ts "$here/untyped.d.ts" "${sources[@]}" >"$project"
if ! reports=$("$here/node_modules/.bin/tsc" --project "$project" --pretty false 2>&1); then
  [ -n "$reports" ] || reports='tsc failed without a report'
  awk -F '(' 'NR == FNR { exempt[$0]; next } !/^ / { shown = !($1 in exempt) } shown { print; found = 1 } END { exit found }' \
    "$here/exempt.txt" - <<<"$reports" || status=1
fi

node deploy/js/page.mjs check || status=1
node deploy/js/api.mjs check || status=1
node "$here/fragments.mjs" || status=1
node "$here/released.mjs" || status=1

echo "ESLint: ${#files[@]} files, tsc: ${#sources[@]} files"
exit "$status"
