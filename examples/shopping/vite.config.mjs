// For the page itself to open offline, the build adds a service worker that also caches the WebAssembly.
import { VitePWA } from 'vite-plugin-pwa'

export default { plugins: [VitePWA({ workbox: { globPatterns: ['**/*.{html,js,wasm}'], navigateFallback: null } })] }
