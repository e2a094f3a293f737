import type { SagaView, ShownSaga } from '../model/saga.ts'
import { Action, ActionForm } from './action-form.tsx'
import { Card, ManualLink, Untrusted } from './components.tsx'
import { usePage } from './context.ts'

interface Props {
  readonly target: Pick<SagaView, 'journal' | 'name' | 'id'>
  readonly saga: ShownSaga
}

/** A gateway without access rules does not know who its caller is. */
function Name() {
  if (usePage().frame.caller !== undefined) return null
  return (
    <label>
      Your name <input name="by" maxLength={100} autocomplete="name" required />
    </label>
  )
}

export function Retry({ target, saga }: Props) {
  return (
    <>
      <p class="quiet">
        {saga.hasDiverged
          ? 'Fix the problem that it reports, then retry. If its code has changed, deploy code that matches its steps.'
          : 'Fix the cause, then retry. A running process of the application continues the saga.'}{' '}
        {saga.hasDiverged && <ManualLink text="Changing the code" path="guides/sagas.md#changing-the-code" />}
      </p>
      <ActionForm path="saga/retry" body={target} button="Retry">
        <Name />
      </ActionForm>
    </>
  )
}

/** The changes that the saga's state allows, besides a retry. */
export function OtherActions({ target, saga: { isGoingForward, skippable, answerable, awaited } }: Props) {
  if (!isGoingForward && skippable.length + answerable.length === 0) return null
  return (
    <Card title="Actions">
      <p class="unscripted">These need JavaScript. The command concordat saga has them too.</p>
      {skippable.map((step) => (
        <Action
          key={`skip ${step}`}
          title={
            <>
              Skip <Untrusted>{step.replace('#confirm', '')}</Untrusted>’s{' '}
              {step.endsWith('#confirm') ? 'confirmation' : 'compensation'}
            </>
          }
        >
          <p>
            {step.endsWith('#confirm')
              ? 'The confirmation does not run.'
              : 'The step is not compensated, and its effects remain.'}{' '}
            Do this only if you have dealt with it yourself.
          </p>
          <ActionForm
            path="saga/skip"
            body={{ ...target, step }}
            words={`skip ${step}`}
            isDangerous
            button="Skip and continue"
          >
            <Name />
          </ActionForm>
        </Action>
      ))}
      {answerable.map((step) => (
        <Action
          key={`answer ${step}`}
          title={
            <>
              Answer <Untrusted>{step}</Untrusted> with a result
            </>
          }
        >
          <p>Sets the step’s result. Its compensation or confirmation receives that result, and the saga continues.</p>
          <ActionForm
            path="saga/answer"
            body={{ ...target, step }}
            words={`answer ${step}`}
            isDangerous
            button="Answer and continue"
          >
            <label>
              Result, as JSON <textarea name="result" rows={3} spellcheck={false} autocapitalize="none" required />
            </label>
            <Name />
          </ActionForm>
        </Action>
      ))}
      {isGoingForward && (
        <>
          <Action title="Tell it an event">
            <p>The saga receives the data when it waits for the event, now or later.</p>
            <ActionForm path="saga/tell" body={target} button="Send the event">
              <label>
                Event{' '}
                <input
                  name="event"
                  list="awaited"
                  defaultValue={awaited[0]}
                  maxLength={100}
                  autocomplete="off"
                  required
                />
              </label>
              <datalist id="awaited">
                {awaited.map((event) => (
                  <option key={event} value={event} />
                ))}
              </datalist>
              <label>
                Data, as JSON (optional) <textarea name="data" rows={3} spellcheck={false} autocapitalize="none" />
              </label>
              <Name />
            </ActionForm>
          </Action>
          <Action title="Cancel it">
            <p>The saga begins no new step, and compensates those that it has completed. This can’t be undone.</p>
            <ActionForm path="saga/cancel" body={target} isDangerous button="Cancel the saga">
              <Name />
            </ActionForm>
          </Action>
        </>
      )}
    </Card>
  )
}
