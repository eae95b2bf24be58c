// Code for release 0.1.5 that did not compile with 0.1.6. tests/js/released.mjs compiles it.
import type { SharedState, Stats } from 'easypeers'
import type { SharedMap } from 'easypeers/react'
import type { UseProviderOptions } from 'easypeers/yjs/react'

type Counts = { count: number }
type Update = SharedState<Counts>['update']
const counts: Counts = { count: 0 }

export const spyOnState: (...args: Parameters<Update>) => ReturnType<Update> = (_key, change) => change(1) + 1
export const spyOnMap: (...args: Parameters<SharedMap<Counts>['update']>) => void = (key, next) => { counts[key] = next(counts[key]) }
export const double = (result: ReturnType<Update>): number => 2 * result

export const updateOfState: Update = (key, change) => counts[key] = change(counts[key])
export const updateOfMap: SharedMap<Counts>['update'] = (key, next) => { counts[key] = next(counts[key]) }

// Broken since 0.1.6, which has its own option of this name.
export interface Props extends UseProviderOptions { doc: string }
// Broken since 0.1.6, in which `framesOverBudget` is optional.
export const read = (stats: Stats, key: keyof Stats): number | null => stats[key]
