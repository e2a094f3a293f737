import { formatCount, formatDuration, pluralize } from '../model/format.ts'
import type { MessagesView, ShownMessage, ShownOutbox } from '../model/messages.ts'
import {
  Ago,
  Badge,
  Card,
  Command,
  Heading,
  NoTables,
  Notice,
  PayloadText,
  TransactionLink,
  UnreadNotices,
  Untrusted,
} from './components.tsx'
import { usePage } from './context.ts'
import { Table } from './table.tsx'

const STATES = {
  empty: ['ok', 'up to date'],
  publishing: ['ok', 'publishing'],
  behind: ['warn', 'behind'],
  failing: ['bad', 'failing'],
  noPublisher: ['bad', 'no publisher'],
} as const

export function Messages({ databases, unread, outboxes }: MessagesView) {
  return (
    <>
      <Heading title="Messages" manual={{ text: 'Messages', path: 'guides/messages.md' }}>
        An outbox keeps each message until its transaction has committed and your broker has confirmed it.
      </Heading>
      <UnreadNotices unread={unread} effect="its outboxes are not shown" />
      {outboxes.length + unread.length === 0 && <NoTables what="outbox" databases={databases} />}
      {outboxes
        .toSorted((a, b) => Number(isHealthy(a)) - Number(isHealthy(b)))
        .map((outbox) => (
          <Outbox key={`${outbox.database}/${outbox.table}`} {...outbox} />
        ))}
    </>
  )
}

function isHealthy({ state }: ShownOutbox): boolean {
  return STATES[state][0] === 'ok'
}

function Outbox(outbox: ShownOutbox) {
  const { database, table, state, pendingCount, setAsideCount, publisher, lastError, blocking, pending, setAside } =
    outbox
  const { nowMs, frame } = usePage()
  const [[tone, label], [oldest]] = [STATES[state], pending]
  return (
    <Card
      title={
        <>
          <Untrusted>{table}</Untrusted>{' '}
          <span class="quiet">
            in <Untrusted>{database}</Untrusted>
          </span>
        </>
      }
      aside={<Badge tone={tone}>{label}</Badge>}
    >
      <dl class="figures">
        <div>
          <dt>Backlog</dt>
          <dd>{formatCount(pendingCount)}</dd>
        </div>
        <div>
          <dt>Age of the oldest</dt>
          <dd>
            {oldest === undefined
              ? '–'
              : oldest.sentAtMs === undefined
                ? 'unknown'
                : formatDuration(nowMs - oldest.sentAtMs)}
          </dd>
        </div>
        <div>
          <dt>Set aside</dt>
          <dd>{formatCount(setAsideCount)}</dd>
        </div>
        <div>
          <dt>{publisher?.isActive === false ? 'Last publisher' : 'Publisher'}</dt>
          <dd class="words">
            {publisher === undefined ? 'none at the moment' : <Untrusted>{publisher.name}</Untrusted>}
          </dd>
        </div>
      </dl>
      {state === 'noPublisher' && (
        <Notice tone="bad" title="No process publishes these messages.">
          <p>
            Start a process that calls <code>start()</code> on this outbox. If one is running, its log says why it can’t
            use the tables.
          </p>
        </Notice>
      )}
      {state === 'behind' && (
        <Notice title="The oldest message has waited for more than a minute.">
          <p>
            A publisher is running. If the backlog does not shrink, check the broker and how long <code>publish</code>{' '}
            takes.
          </p>
        </Notice>
      )}
      {blocking !== undefined && lastError !== undefined ? (
        <Blocking blocking={blocking} lastError={lastError} />
      ) : (
        lastError !== undefined && (
          <p class="quiet small">
            Last error, <Ago atMs={lastError.atMs} />: <Untrusted>{lastError.message}</Untrusted>
          </p>
        )
      )}
      <MessageTable title="Oldest pending messages" messages={pending} />
      <MessageTable title="Set aside" messages={setAside} />
      {!frame.mayOperate && pending.length + setAside.length > 0 && (
        <p class="quiet small">Keys, values and headers are shown only to operators.</p>
      )}
    </Card>
  )
}

function Blocking({
  blocking: { message, behind },
  lastError,
}: { readonly [Key in 'blocking' | 'lastError']: NonNullable<ShownOutbox[Key]> }) {
  const effect = behind === 0 ? '' : `, and blocks ${pluralize(behind, 'later message')} with its key`
  return (
    <Notice
      tone="bad"
      title={
        <>
          A message to <Untrusted>{message.topic}</Untrusted> can’t be published{effect}.
        </>
      }
    >
      <p>
        Attempt {formatCount(lastError.attempts)} failed <Ago atMs={lastError.atMs} />:{' '}
        <Untrusted>{lastError.message}</Untrusted>
      </p>
      <PayloadText payload={message.body} />
      <p class="quiet">
        The publisher keeps trying. If the broker will never accept it, set it aside in your application:
      </p>
      <Command text={`await outbox.setAside(${JSON.stringify(message.id)})`} />
    </Notice>
  )
}

function MessageTable({ title, messages }: { readonly title: string; readonly messages: readonly ShownMessage[] }) {
  const { mayOperate } = usePage().frame
  if (messages.length === 0) return null
  return (
    <>
      <h3>{title}</h3>
      <Table
        label={title}
        rows={messages}
        keyOf={({ id }) => id}
        isMoving
        columns={[
          { head: 'Message', cell: ({ id }) => <span class="id">{id}</span> },
          { head: 'Topic', cell: ({ topic }) => <Untrusted>{topic}</Untrusted> },
          mayOperate && { head: 'Key', cell: ({ key }) => key && <Untrusted>{key}</Untrusted> },
          mayOperate && { head: 'Value', kind: 'wide', cell: (message) => <Value {...message} /> },
          messages.some(({ txid }) => txid !== undefined) && {
            head: 'Sent in',
            kind: 'wide',
            cell: ({ txid }) => txid && <TransactionLink txid={txid} />,
          },
          { head: 'Sent', kind: 'number', cell: ({ sentAtMs }) => sentAtMs && <Ago atMs={sentAtMs} /> },
        ]}
      />
    </>
  )
}

function Value({ body, headers }: ShownMessage) {
  return (
    <details>
      <summary>Show the value</summary>
      <PayloadText payload={body} />
      {headers !== undefined && 'Headers:'}
      <PayloadText payload={headers} />
    </details>
  )
}
