import type { ComponentChildren } from 'preact'

export interface Column<Row> {
  readonly head: string
  /** Undefined or false if the row has no such value. */
  readonly cell: (row: Row) => ComponentChildren
  /**
   * On a phone, a row becomes a block: the first column and the `state` on its first line, and the others below with
   * their heads as labels. A `wide` one gets a line of its own.
   */
  readonly kind?: 'state' | 'number' | 'wide'
}

interface TableProps<Row> {
  readonly label: string
  readonly columns: readonly (Column<Row> | false)[]
  readonly rows: readonly Row[]
  readonly keyOf: (row: Row) => string | number
  /** Its rows come and go, so updates wait while the pointer or the focus is on it. */
  readonly isMoving?: boolean
}

export function Table<Row>({ label, columns: given, rows, keyOf, isMoving }: TableProps<Row>) {
  const [first, ...columns] = given.filter((column) => column !== false)
  return (
    <table class={isMoving ? 'rows moving' : 'rows'} aria-label={label}>
      <thead>
        <tr>
          {[first!, ...columns].map(({ head, kind }) => (
            <th key={head} scope="col" class={kind}>
              {head}
            </th>
          ))}
        </tr>
      </thead>
      <tbody>
        {rows.map((row) => (
          <tr key={keyOf(row)}>
            <th scope="row">{first!.cell(row)}</th>
            {columns.map(({ head, cell, kind = '' }) => {
              const content = cell(row) ?? false
              return (
                <td key={head} class={content === false ? `${kind} none` : kind} data-head={head}>
                  {content === false ? '–' : content}
                </td>
              )
            })}
          </tr>
        ))}
      </tbody>
    </table>
  )
}
