// A library for release 0.1.4, which reads, wraps and extends its types. tests/js/released.mjs compiles it.
import { Easypeers, type ChannelSendOptions, type Events, type Json, type Member, type Options, type Profile, type Stats, type Status } from 'easypeers'
import { Media, type StreamOptions } from 'easypeers/media'
import { usePeer, useSharedState, type useStatus } from 'easypeers/react'
import type { TestNetwork } from 'easypeers/testing'
import { EasypeersProvider, type ProviderOptions } from 'easypeers/yjs'
import { useProvider } from 'easypeers/yjs/react'
import { Doc } from 'yjs'

// Reading

export const passwordOf = (options: Options): string | undefined => options.password
export const profileOf = (options: Options): Profile | undefined => options.profile
export const metaOf = (options: ChannelSendOptions | StreamOptions): Json | undefined => options.meta
export const optionsOf = (network: TestNetwork): Options => network.options
// Broken since 0.1.5, whose programs may store `null` there.
export const keyOf = (options: Options): string | undefined => options.key

export function addAvatar (options: Options, avatar: string) {
  options.profile ??= {}
  options.profile.avatar = avatar
  delete options.profile.initials
}

// Wrapping

type HookOptions = NonNullable<Parameters<typeof usePeer>[1]>
export const useRoom = (options: HookOptions) => usePeer('room', { ...options, password: options.password ?? 'default' })
export const useSecretRoom = (options: Pick<HookOptions, 'password' | 'key' | 'token'>) => usePeer('room', options)
export const withoutReact = (options: HookOptions) => new Easypeers('room', options)
export const useNotes = (...args: Parameters<typeof usePeer>) => useProvider(usePeer(...args), 'notes')
export const join = (...args: ConstructorParameters<typeof Easypeers>) => new Easypeers(...args)
export const next = <Name extends keyof Events>(peer: Easypeers, name: Name) => new Promise<Events[Name]>(resolve => peer.once(name, resolve))

export const withToken = (token: (tracker: string) => Promise<string>): Options => ({ token })
export const forwarding = (options: Options): Options => ({ token: (...args) => options.token?.(...args) ?? '' })
// Broken since 0.1.5, whose functions need the second argument.
export const forwardingTheUrl = (options: Options): Options => ({ token: url => options.token?.(url) ?? '' })
const tokenFor = (tracker: string, room = 'lobby') => `${tracker} ${room}`
// Broken since 0.1.5, which passes an object as the second argument.
export const withDefaultRoom: Options = { token: tokenFor }

// Extending

export interface RoomOptions extends Options { password: string, colour?: string }
export interface EditorOptions extends ProviderOptions { readOnly?: boolean }
export interface Player extends Member { score: number }
// Broken since 0.1.5, which has its own field of this name.
export interface Customer extends Member { user: string }
// Broken since 0.1.5, in which these options are a union.
export interface LobbyOptions extends HookOptions { seats: number }

export class Room extends Easypeers {
  readonly call = new Media(this)
  readonly notes = new EasypeersProvider(this, new Doc())
  override members (): Player[] { return super.members().map(member => ({ ...member, score: 0 })) }
  override setProfile (changes: Profile) { return super.setProfile(changes) }
}

// Mocking

export const member: Member = { address: '', name: 'Anna', profile: {}, canWrite: true }
export const useMockStatus: typeof useStatus = (): Status => ({ state: 'joined', reason: '', code: 'alone', links: 0, trackers: 1 })
export const stats: Stats = {
  links: 0, members: null, linksOpened: 0, connectionsCreated: 0, messagesSent: 0, messagesReceived: 0, messagesForwarded: 0, duplicates: 0,
  rejected: 0, dropped: 0, bytesSent: 0, bytesReceived: 0
}
// Broken since 0.1.5, whose programs read `error`.
export const shared: ReturnType<typeof useSharedState<number>> = [0, () => {}, { loaded: true, saved: true }]
