// ESLint's recommended rules. check.sh chooses the files, and runs it in the project's root.
import js from '@eslint/js'
import globals from 'globals'

export default [
  js.configs.recommended,
  { linterOptions: { reportUnusedDisableDirectives: 'error' } },
  // Tests pass functions to pages, and the package runs in both pages and Node.
  { languageOptions: { globals: globals.browser } },
  { ignores: ['tracker/web/**'], languageOptions: { globals: globals.nodeBuiltin } },
  { files: ['**/*.jsx'], languageOptions: { parserOptions: { ecmaFeatures: { jsx: true } } } },
  // The three modules are bundled as CommonJS.
  { files: ['**/*.cjs', 'peer/js/{node-wasm,node-thread,testing}.js'], languageOptions: { globals: globals.node } }
]
