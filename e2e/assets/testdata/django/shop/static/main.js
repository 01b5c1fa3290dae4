window.app = { release: '@RELEASE@', lazy: () => import('lazy') }
