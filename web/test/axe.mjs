// axe-core on what a page shows now.
import axe from 'axe-core'

/** findings lists what axe's rules, those of WCAG 2.2 too, find in both themes, on a desk and on a phone. */
export async function findings(page) {
  if (await page.evaluate(() => !globalThis.axe)) await page.evaluate(axe.source)
  const found = []
  const own = page.viewportSize()
  for (const viewport of [{ width: 360, height: 740 }, { width: 1440, height: 900 }]) {
    await page.setViewportSize(viewport)
    for (const colorScheme of ['dark', 'light']) {
      await page.emulateMedia({ colorScheme })
      // A theme changes colours and nothing else.
      const rules = colorScheme === 'dark' ? { runOnly: ['color-contrast', 'link-in-text-block'] } : { rules: { 'target-size': { enabled: true } } }
      const here = await page.evaluate(async (rules) => {
        scrollTo(0, 0)
        await new Promise((drawn) => requestAnimationFrame(() => requestAnimationFrame(drawn)))
        const { violations } = await globalThis.axe.run(document.querySelector('dialog') ?? document, { ...rules, resultTypes: ['violations'], preload: false })
        const wide = [document.documentElement, ...document.querySelectorAll('dialog')].filter((el) => el.scrollWidth > el.clientWidth)
        return [...violations.flatMap((v) => v.nodes.map((n) => `${v.id}: ${n.target}: ${n.failureSummary.split('\n')[1].trim()}`)), ...wide.map((el) => `${el.localName} scrolls sideways`)]
      }, rules)
      found.push(...here.map((f) => `${viewport.width} px, ${colorScheme}: ${f}`))
    }
  }
  await page.setViewportSize(own)
  return found
}
