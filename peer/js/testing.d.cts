// The types of `require('easypeers/testing')`.
import type * as api from './testing.js' with { 'resolution-mode': 'import' }

export type TestNetwork = api.TestNetwork
export declare const createTestNetwork: typeof api.createTestNetwork
