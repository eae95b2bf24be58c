// The types of `require('easypeers/server')`.
import type * as api from './server.js' with { 'resolution-mode': 'import' }

export type IssuerOptions = api.IssuerOptions
export type PassOptions = api.PassOptions
export type RemoveOptions = api.RemoveOptions
export type Issuer = api.Issuer
export declare const Issuer: typeof api.Issuer
