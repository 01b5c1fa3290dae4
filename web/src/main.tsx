import { render } from 'preact'
import './style/base.css'
import './style/parts.css'
import './style/pages.css'
import './style/environments.css'
import { comeBack } from './api/signin'
import { Shell } from './shell'
import { begin } from './store'

void comeBack().then(() => {
  render(<Shell />, document.getElementById('app')!)
  return begin()
})
