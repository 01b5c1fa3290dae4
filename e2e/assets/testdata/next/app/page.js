'use client'
import { useEffect } from 'react'

export default function Page() {
  useEffect(() => { window.app = { release: '@RELEASE@', lazy: () => import('./lazy.js') } }, [])
  return <h1>@RELEASE@</h1>
}
