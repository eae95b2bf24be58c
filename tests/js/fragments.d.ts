// The names that a fragment of the manual may use without declaring them. See fragments.mjs.

declare const Easypeers: typeof import('easypeers').Easypeers
declare const EasypeersProvider: typeof import('easypeers/yjs').EasypeersProvider
declare const Issuer: typeof import('easypeers/server').Issuer
declare const Media: typeof import('easypeers/media').Media
declare const Y: typeof import('yjs')
declare const usePeer: typeof import('easypeers/react').usePeer
declare const useMembers: typeof import('easypeers/react').useMembers
declare const useHost: typeof import('easypeers/react').useHost
declare const useStatus: typeof import('easypeers/react').useStatus
declare const useChannel: typeof import('easypeers/react').useChannel
declare const usePresence: typeof import('easypeers/react').usePresence
declare const useSharedState: typeof import('easypeers/react').useSharedState
declare const useSharedMap: typeof import('easypeers/react').useSharedMap
declare const useProviderStatus: typeof import('easypeers/yjs/react').useProviderStatus
declare const useYjsValue: typeof import('easypeers/yjs/react').useYjsValue
declare const useProvider: typeof import('easypeers/yjs/react').useProvider

declare const peer: import('easypeers').Easypeers
declare const teacher: import('easypeers').Easypeers
declare const provider: import('easypeers/yjs').EasypeersProvider
declare const media: import('easypeers/media').Media
declare const issuer: import('easypeers/server').Issuer
declare const network: import('easypeers/testing').TestNetwork
declare const doc: import('yjs').Doc
declare const address: string
declare const password: string
declare const file: File
declare const camera: MediaStream

// What belongs to the reader's application, or to libraries that are not installed here.
declare const Editor: any, showSaveFilePicker: any
declare module '@lexical/*'
declare module '@tiptap/*'
declare module 'svelte/store'
declare module 'vue'

// A fragment knows that its page has the elements that it names.
interface ParentNode { querySelector (selectors: string): any }
