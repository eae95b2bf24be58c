// Packages that only the examples import, and whose types are not installed here.

declare module 'react-dom/client'
declare module 'vite-plugin-pwa'

// The bundler of the demo page imports a text file as a string.
declare module '*.txt' {
  const text: string
  export default text
}
