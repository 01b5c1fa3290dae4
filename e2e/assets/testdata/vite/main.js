import './style.css'

window.app = { release: '@RELEASE@', lazy: () => import('./lazy.js') }
