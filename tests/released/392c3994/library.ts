// A library for release 0.1.5, which reads, wraps and extends the types that it added or changed. tests/js/released.mjs compiles it.
import { Easypeers, type EasypeersError, type JsonObject, type LoginOptions, type Member, type Options, type SharedState, type User } from 'easypeers'
import { usePeer, useSharedMap, type Persistence, type SharedMap, type useSharedState } from 'easypeers/react'
import { Issuer, type IssuerOptions, type PassOptions, type RemoveOptions } from 'easypeers/server'
import { useProvider, type useProviderStatus } from 'easypeers/yjs/react'

// Reading

export const keyOf = (options: Options): string | undefined => options.key ?? undefined
export const userOf = (member: Member): User | undefined => member.user
export const errorOf = (persistence: Persistence): EasypeersError | null => persistence.error
export const raise = (state: SharedState<{ count: number }>): number => state.update('count', (count = 0) => count + 1)

// Wrapping

interface Card { readonly avatar: string }
export const asViewer = (peer: Easypeers, card: Card): Options => ({ key: peer.viewKey, profile: card })
export const frozen = (profile: Readonly<Record<string, unknown>>): JsonObject => profile

type Request = { topic: string, address: string }
export const byTopic: Options = { token: (tracker, { topic }) => tracker + topic }
export const withToken = (token: (tracker: string, peer: Request) => string): Options => ({ token: (...args) => token(...args) })
export const prefetchToken = (options: Options, request: Request) => options.token?.('ws://localhost:3000', request)
export const prefetchPass = (options: LoginOptions, request: Request) => options.pass(request)
const fetchPass = async (request: Request, route = '/pass') => (await fetch(route, { method: 'POST', body: JSON.stringify(request) })).text()
export const withDefaultRoute: LoginOptions = { pass: fetchPass }
export const inQuery: LoginOptions = { pass: async request => (await fetch(`/pass?${new URLSearchParams(request)}`)).text() }

type HookOptions = NonNullable<Parameters<typeof usePeer>[1]>
export const useRoom = (options: HookOptions) => usePeer('room', options)
export const useTeam = () => useRoom({ pass: ({ topic, address }) => topic + address })
export const useEither = (options: Options | LoginOptions) => useRoom(options)
export const withoutReact = (options: HookOptions) => 'pass' in options ? Easypeers.login('room', options) : new Easypeers('room', options)
export const useList = (peer: Easypeers, options: Parameters<typeof useSharedMap>[2]) => useSharedMap<Record<string, boolean>>(peer, 'list', options)
export const useNotes = (peer: Easypeers, options: Parameters<typeof useProvider>[2]) => useProvider(peer, 'notes', { keep: true, ...options })

// Extending

declare module 'easypeers' {
  interface User { team?: string }
}
export const teamOf = (member: Member): string | undefined => member.user?.team

export interface Colleague extends Member { user: User & { name: string } }
export interface Customer extends Omit<Member, 'user'> { user: string }
export interface TeamOptions extends LoginOptions { team: string }
export type LobbyOptions = HookOptions & { seats: number }

export class TeamIssuer extends Issuer {
  constructor (options: Omit<IssuerOptions, 'tracker'>) { super({ ...options, tracker: 'ws://localhost:3000' }) }
  override pass (options: PassOptions): Promise<string> { return super.pass({ ttl: 60, ...options }) }
  override remove ({ userId, topic }: RemoveOptions): Promise<void> { return super.remove({ userId, topic }) }
}

// Mocking

const persistence: Persistence = { loaded: true, saved: true, error: null }
export const shared: ReturnType<typeof useSharedState<number>> = [0, () => {}, persistence]
export const map: SharedMap = { ...persistence, values: {}, set () {}, update () {}, delete () {} }
export const useMockStatus: typeof useProviderStatus = () => ({ ...persistence, connected: true, synced: true, current: true })
export const issuer: Issuer = { pass: async () => '', remove: async () => {} }
