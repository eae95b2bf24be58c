export { createTestNetwork } from './testing.cjs'
