import * as z from 'zod'
import { type GatewayResponse, json, problemResponse } from './response.ts'
import type { GatewayRoute } from './route.ts'
import type { SignInStore } from './sign-in-store.ts'

const redemption = z.object({ code: z.string() })

const PAGE = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>Sign in · Concordat</title>
<link rel="stylesheet" href="assets/console.css">
<script type="module" src="assets/sign-in.js"></script>
<h1>Sign in</h1>
<p id="words">This page needs JavaScript, and a link from <code>concordat console</code>.</p>
</html>
`

/**
 * `concordat console` requests a code and puts it in the fragment of a link, which browsers never send and logs never
 * record. The page exchanges the code for a cookie.
 *
 * @param hasTls whether the port uses TLS
 */
export function signInRoutes(signIns: SignInStore, hasTls: boolean): readonly GatewayRoute[] {
  return [
    {
      method: 'POST',
      path: '/v1/sign-in',
      action: 'in-doubt',
      handle: ({ caller }) => json(201, { code: signIns.issue(caller) }),
    },
    {
      method: 'GET',
      path: '/sign-in',
      action: undefined,
      handle: (): GatewayResponse => ({ status: 200, type: 'text/html; charset=utf-8', body: PAGE }),
    },
    {
      method: 'POST',
      path: '/v1/session',
      action: undefined,
      handle: ({ body }) => {
        const { data } = redemption.safeParse(body)
        const cookie = data && signIns.redeem(data.code, hasTls)
        if (cookie !== undefined) return json(201, {}, { 'set-cookie': cookie })
        const message = 'this link was used before, or is older than a minute; run concordat console again'
        return problemResponse(403, 'HTTP_SIGN_IN_OVER', message)
      },
    },
  ]
}
