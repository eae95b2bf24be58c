// Packages that only the examples import, and whose types are not installed here.

declare module 'react-dom/client'
declare module 'vite-plugin-pwa'
