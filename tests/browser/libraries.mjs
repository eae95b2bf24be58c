// Lets the benchmarks in tests/bench use the npm packages that are installed in this folder.
import path from 'node:path'

export const modules = path.join(import.meta.dirname, 'node_modules')

/** @param {string} name */
export const importLibrary = name => import(name)
