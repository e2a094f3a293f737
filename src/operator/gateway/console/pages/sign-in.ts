/** Exchanges the code in the link for a cookie, and shows the console. */
async function signIn(): Promise<void> {
  const code = location.hash.slice(1)
  if (code === '') return
  const words = document.getElementById('words')!
  words.textContent = 'Signing in …'
  // The code should not stay in the history.
  history.replaceState(null, '', 'sign-in')
  const headers = { 'content-type': 'application/json' }
  const answer = await fetch('v1/session', { method: 'POST', headers, body: JSON.stringify({ code }) })
  if (answer.ok) location.replace('./')
  else words.textContent = `${(await answer.json()).message}.`
}

// A second link in the same tab differs only in the fragment, so the browser does not load the page again.
addEventListener('hashchange', signIn)
void signIn()
