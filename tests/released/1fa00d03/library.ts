// A library for release 0.1.6, which reads, wraps and extends the types that it added or changed. tests/js/released.mjs compiles it.
import type { CredentialRequest, Easypeers, EasypeersError, JsonObject, LoginOptions, Options, SharedState, Stats } from 'easypeers'
import { usePeer, type SharedMap, type UseLoginOptions } from 'easypeers/react'
import { useProvider, type UseProviderOptions } from 'easypeers/yjs/react'
import type { Doc } from 'yjs'

interface Todo { text: string, done: boolean }
type Todos = Record<string, Todo>
const finish = (todo: Todo | undefined) => todo && { ...todo, done: true }

// Reading

export const overBudget = (stats: Stats): number | undefined => stats.framesOverBudget
export const signalOf = (request: CredentialRequest): AbortSignal => request.signal
export const docOf = (options: UseProviderOptions): Doc | undefined => options.doc
export const report = (options: UseLoginOptions, error: EasypeersError) => options.onLoginError?.(error)
export const addAvatar = (profile: JsonObject, avatar: string) => { profile.avatar = avatar }

export const raise = (state: SharedState<{ count: number }>): number => state.update('count', (count = 0) => count + 1)
export const finishInState = (state: SharedState<Todos>): Todo | undefined => state.update('milk', todo => todo && { ...todo, done: true })
export const finishInMap = (map: SharedMap<Todos>) => map.update('milk', todo => todo && { ...todo, done: true })

export function mistakes (state: SharedState<Todos>, map: SharedMap<Todos>) {
  // @ts-expect-error The item may be missing.
  const todo: Todo = state.update('milk', finish)
  // @ts-expect-error A string is not an item.
  state.update('milk', () => todo.text)
  // @ts-expect-error A string is not an item.
  map.update('milk', () => todo.text)
}

// Wrapping

const post = async (request: CredentialRequest) => (await fetch('/pass', { method: 'POST', body: JSON.stringify(request), signal: request.signal })).text()
export const login: LoginOptions = { pass: post }
export const withToken: Options = { token: (_tracker, request) => post(request) }
export const inQuery: LoginOptions = { pass: async request => (await fetch(`/pass?${new URLSearchParams(request)}`)).text() }
export const prefetchPass = (options: LoginOptions, signal: AbortSignal) => options.pass({ topic: 'room', address: '', signal })

type HookOptions = NonNullable<Parameters<typeof usePeer>[1]>
export const useRoom = (options: HookOptions) => usePeer('room', { ...options, name: options.name ?? options.password })
export const useOffline = (onLoginError: (error: EasypeersError) => void) => useRoom({ pass: post, onLoginError })
export const useNotes = (peer: Easypeers | null, doc: Doc) => useProvider(peer, 'notes', { keep: true, doc })

type Update = SharedState<Todos>['update']
const logged = (state: SharedState<Todos>) => (...args: Parameters<Update>): ReturnType<Update> => state.update(...args)
export const finishLogged = (state: SharedState<Todos>): Todo | undefined => logged(state)('milk', finish)
export const finishBound = (state: SharedState<Todos>) => [state.update.bind(state)('milk', finish), state.update.call(state, 'milk', finish)]
export const finishLater = (map: SharedMap<Todos>, args: Parameters<SharedMap<Todos>['update']> = ['milk', finish]) => map.update(...args)

// Extending

export interface TeamOptions extends UseLoginOptions { team: string }
export type NamedOptions = UseProviderOptions & { title: string }
export type TracedRequest = CredentialRequest & { trace: string }

// Mocking

const todos: Todos = {}
export const updateOfMissing: (...args: Parameters<Update>) => ReturnType<Update> = () => undefined
export const updateOfState: Update = (key, change) => change(todos[key])!
export const updateOfMap: SharedMap<Todos>['update'] = (key, next) => {
  const todo = next(todos[key])
  if (todo) todos[key] = todo
}
