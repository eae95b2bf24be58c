// The glue that wasm-bindgen writes for peer/easypeers/src/web.rs. library.mjs bundles it under the name `easypeers-wasm`.
export function initSync (source: { module: BufferSource | WebAssembly.Module }): unknown
export const Peer: { new (...args: any[]): any, newKey (): string, nicknameOf (address: string): string }
