// The folder in which the lab has installed the npm package, made into a project that also has React, Vue, Yjs and the editor.
import { cp, mkdir, symlink } from 'node:fs/promises'
import path from 'node:path'
import { modules } from './libraries.mjs'

export async function project (lab) {
  const folder = await lab.nodeFolder()
  await mkdir(path.join(folder, 'node_modules/.bin'))
  for (const name of ['yjs', 'y-protocols', 'y-indexeddb', 'y-codemirror.next', '@codemirror', 'react', 'react-dom', 'vue', '.bin/esbuild']) {
    await symlink(path.join(modules, name), path.join(folder, 'node_modules', name))
  }
  return folder
}

/** Makes a folder inside the lab's, in which the package is installed as on a machine without Rust. */
export async function withoutAddon (folder, name) {
  const filter = file => !file.endsWith('.node')
  await cp(path.join(folder, 'node_modules/easypeers'), path.join(folder, name, 'node_modules/easypeers'), { recursive: true, filter })
  return path.join(folder, name)
}
