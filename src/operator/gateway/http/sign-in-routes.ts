import * as z from 'zod'
import { type GatewayResponse, json, problemResponse } from './response.ts'
import type { GatewayRoute } from './route.ts'
import type { SignInStore } from './sign-in-store.ts'

const redemption = z.object({ code: z.string() })

/**
 * `concordat console` requests a code and puts it in the fragment of a link, which browsers never send and logs never
 * record. The page exchanges the code for a cookie.
 *
 * @param hasTls whether the port uses TLS
 * @param page the HTML of the sign-in page
 */
export function signInRoutes(signIns: SignInStore, hasTls: boolean, page: string): readonly GatewayRoute[] {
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
      handle: (): GatewayResponse => ({ status: 200, type: 'text/html; charset=utf-8', body: page }),
    },
    {
      method: 'POST',
      path: '/v1/session',
      action: undefined,
      handle: ({ body }) => {
        const { data } = redemption.safeParse(body)
        const cookie = data && signIns.redeem(data.code, hasTls)
        if (cookie !== undefined) return json(201, {}, { 'set-cookie': cookie })
        const message = 'this link was used before, has expired, or is incomplete; run concordat console again'
        return problemResponse(403, 'HTTP_SIGN_IN_OVER', message)
      },
    },
    {
      method: 'POST',
      path: '/v1/sign-out',
      action: undefined,
      handle: ({ headers }) => json(200, {}, { 'set-cookie': signIns.signOut(headers.cookie) }),
    },
  ]
}
